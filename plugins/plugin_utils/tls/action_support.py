# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the action plugins that manage certificates have in common."""

from __future__ import annotations

import contextlib
import datetime
from collections.abc import Iterator, Mapping
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.module_utils.common.validation import check_type_list, check_type_path

from ...module_utils.errors import AggregateError, OperationError
from .certificates import IMPORT_ERROR
from .revocation import parse_serial_numbers
from .store import IssuanceOptions


def require_cryptography() -> None:
    """Fail the task unless the controller has the cryptography package."""
    if IMPORT_ERROR is not None:
        raise AnsibleActionFail(
            f"Cannot manage certificates: {IMPORT_ERROR}. Install the cryptography Python package (42 or later) on the controller."
        )


@contextlib.contextmanager
def report_certificate_errors() -> Iterator[None]:
    """Turn errors into a failure of the task. The cause is suppressed, because Ansible would print every problem twice."""
    require_cryptography()
    try:
        yield
    except AggregateError as error:
        raise AnsibleActionFail("certificates: " + "\n".join(error.problems)) from None
    except (OperationError, OSError) as error:
        raise AnsibleActionFail(f"certificates: {error}") from None


def build_issuance_options(plan: Mapping[str, Any]) -> IssuanceOptions:
    """Return the settings in a host's cluster_plan, for certificates that are issued now. Raises OperationError."""
    tls = plan["tls"]
    return IssuanceOptions(
        plan["name"],
        datetime.datetime.now(datetime.UTC),
        days=int(tls["days"]),
        renew_days=int(tls["renew_days"]),
        ca_days=int(tls["ca_days"]),
        client_days=int(tls["client_days"]),
        revoked_serials=parse_serial_numbers([str(serial) for serial in check_type_list(tls["revoked"])]),
        keys_dir=check_type_path(tls["keys_dir"]),
    )
