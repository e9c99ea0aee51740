---
bugfixes:
  - patroni - the guard wrote its probe into a data directory that a restore had just made, which then refused to be filled. It leaves empty folders alone.
