---
bugfixes:
  - >-
    haproxy - on Debian 12 no connection waited for a primary or was kept from a host that is gone, as HAProxy 2.6 lacks two functions that later
    releases have. Failovers reached applications as errors there.
