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
    under way, so `cache` holds only what can be found again. `uid` is that of the CocoonSet, and `id` E2B's."""
    box: aio.Sandbox
    uid: str
    id: str
    cache: dict[str, Any] = dataclasses.field(default_factory=dict)
    default_user: str | None = "user"  # None in a built template, whose last USER applies

    @property
    def variables(self) -> dict[str, str]:
        """Each command and cell gets these. They are not stored in the guest, where a fork would inherit the id."""
        return {"E2B_SANDBOX": "true", "E2B_SANDBOX_ID": self.id}
