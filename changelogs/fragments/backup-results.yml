---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - check - a failed restore drill is no longer hidden by a successful one in another repository or of another event archive.
