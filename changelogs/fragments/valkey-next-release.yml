minor_changes:
  - host - the variable C(host_valkey_suite) takes Valkey's packages alone from a later Debian release, for a roll from 8.1 to 9.1 in place.
  - apt_backports - options C(suite), C(packages) and C(preferences), for a suite other than the backports.
  - valkey_config - C({since 9.0:words}) in C(config) and C(acl) is for servers of that version and later, by what runs; option C(version).
