---
minor_changes:
  - valkey_restore - a restore that failed ends servers of this host whose data no run goes on with, and says which it keeps for the next
    run.
  - url and uri_host - new filters for the URLs of hosts, IPv6 in brackets.
trivial:
  - One class of refusals, with a problem and a remedy, stands in place of 36 classes of exceptions.
