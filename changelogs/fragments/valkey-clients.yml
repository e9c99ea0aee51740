---
minor_changes:
  - connecting.md - what clients of Valkey need so that they do not wait for a server that is away, measured for four libraries.
bugfixes:
  - >-
    endpoints.yml - settings of valkey-py, iovalkey and Spring have timeouts and find the new primary. In their defaults these clients wait until a
    server that hangs is back. Those of valkey-py name all nodes; with the first one down, an application could not start.
