"""The names that users give to sandboxes and snapshots. Claims and sets share one space of names, which the API server
does not enforce. The checks block."""
from . import _limits, _values
from ._api import Api, Object
from ._deadline import Deadline
from ._errors import ApiError, NameTaken, validating_fields


@validating_fields()
def sandbox_name(given: object, suffix: str = "") -> str:
    name = _values.object_name("sandbox", given) + suffix
    _limits.check(f"the name {name!r:.100}", name, _limits.LABEL_CHARS_MAX, "characters", "choose a shorter one")
    return name


def _holder(api: Api, kind: str, name: str, deadline: Deadline) -> Object | None:
    try:
        return api.get(f"{kind.lower()}s/{name}", deadline)
    except ApiError as error:
        if error.status not in (403, 404):  # a user of claims need not have the right to read sets
            raise
        return None


def check_free(api: Api, kind: str, name: str, deadline: Deadline) -> Object | None:
    """Raises NameTaken, unless the object is absent or being deleted. In the latter case it is returned."""
    if (found := _holder(api, kind, name, deadline)) and "deletionTimestamp" not in found["metadata"]:
        remedy = "call delete_snapshot() first" if kind == "CocoonSnapshot" else f"use attach({name!r})"
        raise NameTaken(f"{deadline.what}: the name is taken, since {kind} {name} already exists; choose another name, or {remedy}")
    return found


def await_free(api: Api, kind: str, name: str, deadline: Deadline) -> None:
    """Raises NameTaken, or returns when no such object exists. It waits for one that is being deleted."""
    while found := check_free(api, kind, name, deadline):
        api.await_removal(found, deadline)
