#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Changing a role's password changes the output of pg_dump --schema-only, if a policy names that role together with another.
#
# PostgreSQL 17.12. pg_dump lists a policy's roles in the physical order of their rows in pg_authid, not in the order of the policy
# or by name. ALTER ROLE writes a new row version, which moves the role to the end:
#   before: CREATE POLICY own ON public.items TO first, second USING (true);
#   after:  CREATE POLICY own ON public.items TO second, first USING (true);
# A tool that compares dumps therefore reports a schema change after a password rotation.
#
# Requires root for chroot. Exits with 0 if the behavior is reproduced, and 1 otherwise.
. "$(dirname "$0")/lib/chroot.sh"
unpack_system

run_as_postgres << 'SCRIPT'
export PATH=/usr/lib/postgresql/17/bin:/usr/bin PGHOST=/home/postgres
cd /home/postgres
postgres --version | grep -F 17.12
initdb --pgdata=data --auth=trust --no-sync --set=listen_addresses= --set=unix_socket_directories=/home/postgres \
  --set=timezone=GMT --set=log_timezone=GMT > /dev/null
trap 'pg_ctl --pgdata=data --mode=immediate --silent stop' EXIT
pg_ctl --pgdata=data --log=log --silent start

psql -qc 'CREATE ROLE first; CREATE ROLE second; CREATE TABLE items (); CREATE POLICY own ON items TO first, second USING (true)'
before=$(pg_dump --schema-only | grep '^CREATE POLICY')
psql -qc "ALTER ROLE first PASSWORD 'rotated'"
after=$(pg_dump --schema-only | grep '^CREATE POLICY')
printf 'before: %s\nafter:  %s\n' "$before" "$after"
[[ $before = *'TO first, second '* && $after = *'TO second, first '* ]]
SCRIPT
