---
bugfixes:
  - patroni - a reload now brings a changed authority to Patroni's REST API even if the member's certificate stays, and a new certificate even if
    other settings change in the same run.
