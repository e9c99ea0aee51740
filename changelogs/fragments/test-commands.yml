---
minor_changes:
  - >-
    The test suite has three commands, each with a fixed set of tests: ``make test``, ``make e2e`` and ``make e2e-full``.
    Select tests with pytest markers, as in ``make e2e SELECT=restore``. The make targets for individual features were removed.
    See ``docs/testing.md``.
  - >-
    End-to-end tests start from lab snapshots, so they can run alone and in any order.
    A failed test saves the playbook output and the hosts' journals.
  - >-
    ``make bench BENCH=NAME`` replaces the ``bench-*`` targets, and ``make faults`` takes its options in ``ARGS`` instead of ``FAULTS``.
