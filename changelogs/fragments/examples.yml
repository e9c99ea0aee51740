---
minor_changes:
  - examples/ has ten inventories with a story each, which preflight judges in every run of the tests.
bugfixes:
  - preflight - a wrong value beside a secret, such as an unknown type of a repository, is named; before, all of the variable was hidden
    as "a secret of the wrong type".
