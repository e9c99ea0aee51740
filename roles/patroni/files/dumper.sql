-- SPDX-License-Identifier: Apache-2.0
-- Read access to all data, and to password hashes and large objects, which pg_read_all_data does not cover.
GRANT pg_read_all_data TO dumper;
GRANT SELECT ON pg_catalog.pg_authid TO dumper;
-- find_changes.yml reads the WAL that has not been archived yet.
GRANT EXECUTE ON FUNCTION pg_catalog.pg_read_binary_file(text, bigint, bigint, boolean) TO dumper;
ALTER ROLE dumper SET lo_compat_privileges = on;
