"""What the package `envd` knows of the sandbox that a guest call is for."""
import dataclasses
from typing import Any

from ... import aio

SCOPE_KEY, ALLOWANCE_KEY = "cocoon.sandbox", "cocoon.allowance"
ENVD_VERSION = "0.6.4"  # the SDKs themselves refuse the options of later versions


@dataclasses.dataclass(frozen=True, eq=False)
class Target:
    """A sandbox that the caller may use, and that was running when the request arrived. Its guest has its variables.

    The requests of one key to one sandbox share a Target on each replica. It may be dropped whenever none of them is
    under way, so `cache` holds only what can be found again. `uid` is that of the CocoonSet."""
    box: aio.Sandbox
    uid: str
    cache: dict[str, Any] = dataclasses.field(default_factory=dict)
    default_user: str | None = "user"  # None in a built template, whose last USER applies
