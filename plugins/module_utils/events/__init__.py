# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Export and import of Marten event stores and Akka.NET journals."""
