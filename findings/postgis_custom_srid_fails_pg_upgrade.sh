#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# pg_upgrade --check accepts a geography column with a user-defined SRID, but the upgrade itself fails. The column's type looks the
# SRID up in spatial_ref_sys, which has no rows while the schema is restored. A geometry column with that SRID is upgraded.
#
# PostgreSQL 17.12 and PostGIS 3.5.2 (Debian 13) in both the old and new clusters:
#   geometry: check 0, upgrade 0
#   geography: check 0, upgrade 1
#
# Requires root. Exits with 0 if the exit statuses match those above.
. "$(dirname "$0")/lib/chroot.sh"
unpack_system postgresql-17-postgis-3
ln -s postgis-3.control "$system/usr/share/postgresql/17/extension/postgis.control"

run_as_postgres << 'SCRIPT'
export PGBINOLD=/usr/lib/postgresql/17/bin PGDATAOLD=old PGDATANEW=new PGHOST=/home/postgres
export PATH=$PGBINOLD:/usr/bin
cd /home/postgres
postgres --version | grep -F 17.12
grep -F "'3.5.2'" /usr/share/postgresql/17/extension/postgis.control
for case in geometry:0 geography:1; do
  type=${case%:*} check=0 upgrade=0
  rm -rf old new
  for data in old new; do
    initdb --pgdata=$data --auth=trust --no-sync --set=listen_addresses= --set=unix_socket_directories=/home/postgres > /dev/null
  done
  pg_ctl --pgdata=old --log=log --silent start
  psql --quiet --command="CREATE EXTENSION postgis;
    INSERT INTO spatial_ref_sys SELECT 990001, 'local', 1, srtext, proj4text FROM spatial_ref_sys WHERE srid = 4326;
    CREATE TABLE places (position $type(Point, 990001))" || check=setup
  pg_ctl --pgdata=old --silent stop
  pg_upgrade --check > /dev/null || check=$?
  pg_upgrade --no-sync > /dev/null || upgrade=$?
  echo "$type: check $check, upgrade $upgrade"
  [[ $check == 0 && $upgrade == "${case#*:}" ]]
done
SCRIPT
