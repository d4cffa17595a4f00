"""What the server stores on a sandbox's CocoonSet, and how it finds that again. Its requests block.

Whoever may edit the set can write all of it. So it is parsed as outside input, and what grants access is a mark."""
import contextlib
import dataclasses
import datetime
import json
import types
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

from pydantic import AwareDatetime, BaseModel, TypeAdapter, ValidationError

from ..._api import Api, Object
from ..._errors import ApiError, SandboxGone
from ..._objects import CLAIM, SET, Objects
from ..._specs import time_of
from ..._streams import CHUNK_BYTES
from . import limits
from .options import HostMask, Seconds
from .tokens import Sealer, object_name_of

ID_LABEL, RECORD = "e2b.cocoonstack.io/id", "e2b.cocoonstack.io/record"
# This is an annotation of its own, because a replica of 0.6.0 would drop it from the record.
# The list that the pool had when the sandbox was created, or that the source had when its snapshot was taken.
TEMPLATE_EGRESS = "e2b.cocoonstack.io/template-egress"
_ITEMS_AT_ONCE = 50


class Record(BaseModel):
    template: str
    timeout: Seconds
    metadata: dict[str, str] = {}
    auto_pause: bool = False
    auto_resume: bool = False
    host_mask: HostMask = ""
    public_mark: str = ""
    started: AwareDatetime | None = None
    is_resuming: bool = False  # the set's expiry is provisional

    def annotations(self) -> Object:
        return {RECORD: self.model_dump_json(exclude_defaults=True)}


class _Domain(BaseModel):
    name: str
    ports: list[int] = [443]
    credential: dict[str, str] | None = None


class _Egress(BaseModel):
    domains: list[_Domain] = []


_EGRESS_OR_NONE: TypeAdapter[_Egress | None] = TypeAdapter(_Egress | None)


def widest_annotation(egress: Object | None) -> Object:
    return {TEMPLATE_EGRESS: json.dumps(egress, separators=(",", ":"))}


def widest_egress(found: Object) -> Object | None:
    """The spec.egress of a set's template; None allows every name. If none is recorded, as for a sandbox from 0.6.0,
    it is the set's own list, which is no wider."""
    try:
        recorded = _EGRESS_OR_NONE.validate_json(found["metadata"].get("annotations", {}).get(TEMPLATE_EGRESS, ""))
    except ValidationError:
        present: Object | None = found["spec"].get("egress")
        return present
    return None if recorded is None else recorded.model_dump(exclude_none=True)


@dataclasses.dataclass(frozen=True)
class Entry:
    """A sandbox, as `api` has read it."""
    api: Api
    id: str
    set: Object
    record: Record

    @property
    def name(self) -> str:
        return str(self.set["metadata"]["name"])

    @property
    def uid(self) -> str:
        return str(self.set["metadata"]["uid"])

    @property
    def claim_path(self) -> str | None:
        owners = self.set["metadata"].get("ownerReferences", [])
        has_claim = any((owner["kind"], owner["name"]) == (CLAIM, object_name_of(self.id)) for owner in owners)
        return f"cocoonclaims/{object_name_of(self.id)}" if has_claim else None

    @property
    def is_paused(self) -> bool:
        """A set that is suspended for idleness counts as running, because each command wakes it."""
        return bool(self.set["spec"].get("suspend") or self.set.get("status", {}).get("suspendReason") == "Expired")

    def is_public(self, sealer: Sealer) -> bool:
        return sealer.is_marked(self.record.public_mark, *public_facts(self.id, self.uid))

    def objects(self) -> Objects:
        return Objects(self.api, SET, self.name).bind(self.set)

    def again(self) -> "Entry":
        return read(self.api, self.id, self.name, self.uid)


def public_facts(sandbox_id: str, set_uid: str) -> tuple[str, ...]:
    """The API server chooses the UID, so a mark is void on a copy, a fork, or a new set of the same name."""
    return "public sandbox", sandbox_id, set_uid


def get(api: Api, path: str) -> Object | None:
    """None if it does not exist, or is being deleted."""
    try:
        found = api.call("GET", path)
    except ApiError as error:
        if error.status == 404:
            return None
        raise
    return None if "deletionTimestamp" in found["metadata"] else found


def memory_of(found: Object) -> int:
    """In bytes."""
    return limits.parsed_bytes(json.dumps(found).encode())


class _ReservingApi(Api):
    """Reserves the memory for a response while that arrives. Only for call()."""

    def __init__(self, api: Api, allowance: limits.Allowance) -> None:
        super().__init__(api.client, api.namespace)
        self._allowance = allowance

    def _open(self, method: str, path: str, may_renew: bool = True, **options: Any) -> Any:
        data, needed = bytearray(), 0
        with contextlib.closing(super()._open(method, path, False, preload_content=False, **options)) as response:
            for chunk in response.stream(CHUNK_BYTES):
                needed += limits.parsed_bytes(chunk)
                self._allowance.need("objects", needed)
                data += chunk
        return types.SimpleNamespace(data=data)


def selected(api: Api, plural: str, selector: str, allowance: limits.Allowance) -> Iterator[Object]:
    query = {"labelSelector": selector, "limit": _ITEMS_AT_ONCE}
    while True:
        page = _ReservingApi(api, allowance).call("GET", f"{plural}?{urlencode(query)}")
        yield from (item for item in page.pop("items") if "deletionTimestamp" not in item["metadata"])
        if not (position := page["metadata"].get("continue")):
            return
        query["continue"] = position


def labelled(api: Api, plural: str, allowance: limits.Allowance) -> Iterator[Object]:
    """The objects that have ID_LABEL."""
    return selected(api, plural, ID_LABEL, allowance)


def _deadline_of(claim: Object | None) -> datetime.datetime | None:
    return time_of((claim or {}).get("status", {}).get("deadline"))


def claim_deadline(entry: Entry) -> datetime.datetime | None:
    """The end of its pool's maxClaimDuration, which can be postponed and so is not in the record."""
    return _deadline_of(get(entry.api, entry.claim_path)) if entry.claim_path else None


def claim_deadlines(api: Api, allowance: limits.Allowance) -> dict[str, datetime.datetime]:
    """The same for the whole namespace, by the UID of the set."""
    return {claim["status"].get("setUID"): deadline for claim in selected(api, "cocoonclaims", "", allowance)
            if (deadline := _deadline_of(claim))}


def entry_of(api: Api, found: Object) -> Entry | None:
    """None unless the set has a valid record, and it or its claim has the name that belongs to its id."""
    metadata = found["metadata"]
    sandbox_id, text = metadata.get("labels", {}).get(ID_LABEL, ""), metadata.get("annotations", {}).get(RECORD, "")
    names = [item["name"] for item in (metadata, *metadata.get("ownerReferences", []))]
    if object_name_of(sandbox_id) in names and len(text) <= 2 * limits.METADATA_BYTES:
        with contextlib.suppress(ValidationError):
            return Entry(api, sandbox_id, found, Record.model_validate_json(text))
    return None


def _gone(api: Api) -> SandboxGone:
    return SandboxGone(f"namespace {api.namespace} has no sandbox with this id; it may have reached its timeout")


def read(api: Api, sandbox_id: str, set_name: str, set_uid: str | None,
         allowance: limits.Allowance | None = None) -> Entry:
    """Raises SandboxGone unless the set is that sandbox. `allowance` reserves the set's memory before it is parsed."""
    found = get(_ReservingApi(api, allowance) if allowance else api, f"cocoonsets/{set_name}")
    entry = entry_of(api, found) if found else None
    if not entry or entry.id != sandbox_id or set_uid not in (None, entry.uid):
        raise _gone(api)
    return entry


def find(api: Api, sandbox_id: str) -> Entry:
    if not (name := object_name_of(sandbox_id)):
        raise _gone(api)
    status = (get(api, f"cocoonclaims/{name}") or {}).get("status", {})
    if "setName" in status:
        with contextlib.suppress(SandboxGone):  # any user of claims can take the name of a sandbox that has none
            return read(api, sandbox_id, status["setName"], status.get("setUID"))
    return read(api, sandbox_id, name, None)


def check_rights(api: Api) -> None:
    """Raises unless the token is valid, and may read the namespace's sets."""
    get(api, "cocoonsets/e2b")
