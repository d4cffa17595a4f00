"""Finds, lists and deletes CocoonSnapshots. Everything here blocks."""
import contextlib
import dataclasses
import datetime
import re

from . import _labels, _values
from ._api import GROUP, Api, Object
from ._deadline import Deadline
from ._errors import ApiError, NameTaken
from ._specs import time_of

BUILD_NAME = "name.build.cocoonstack.io/"  # with a build's name, the key of a label whose value is a decimal number
BUILD_DIGEST = "build.cocoonstack.io/digest"  # a label of finished builds, by which an equal build finds one
BUILD_STEP = "build.cocoonstack.io/step"  # a label of the steps that builds keep
_KIND, _SET_NAME = f"{GROUP}/snapshot-kind", f"{GROUP}/name"  # CC_KEY_SNAPSHOT_KIND and CC_KEY_SET_NAME
DNS_LABEL = re.compile("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


@dataclasses.dataclass(frozen=True)
class Snapshot:
    """A CocoonSnapshot, as snapshots() has read it. What the cluster does not report is None.

    `kind` is `named` if a user has taken it, and else `checkpoint`, `replaced`, `discarded` or `deleted`. `state` is
    its phase, such as `Ready` or `Failed`. `set_name` is that of the sandbox that it was taken of. `build_names` has
    the names that builds have given it; a name means the latest build that has it. `expires` is when the cluster
    deletes it."""
    name: str
    kind: str
    state: str
    set_name: str | None
    labels: dict[str, str] = dataclasses.field(hash=False)
    build_names: tuple[str, ...]
    created: datetime.datetime | None
    expires: datetime.datetime | None
    stored_bytes: int | None


def name_of(given: str | Snapshot) -> str:
    """Checks an argument that names a snapshot."""
    return given.name if isinstance(given, Snapshot) else _values.object_name("snapshot", given, "cocoonsnapshot", "csnap", "snapshot")


def _record(found: Object) -> Snapshot:
    metadata, status, source = found["metadata"], found.get("status", {}), found["spec"]["source"]
    labels, ttl = metadata.get("labels", {}), found["spec"].get("ttlSecondsAfterFinished")
    finished = time_of(status.get("completionTime"))
    # The status names the set only once the capture has begun.
    set_name = status.get("setName") or labels.get(_SET_NAME) or (None if source["kind"] == "Pod" else source["name"])
    return Snapshot(metadata["name"], labels.get(_KIND, "named"), status.get("phase", "Pending"), set_name, _labels.of(found),
                    tuple(sorted(key.removeprefix(BUILD_NAME) for key in labels if key.startswith(BUILD_NAME))),
                    time_of(metadata.get("creationTimestamp")),
                    finished + datetime.timedelta(seconds=ttl) if finished and ttl is not None else None,
                    status.get("storedBytes"))


def _selected(api: Api, query: str, deadline: Deadline) -> list[Object]:
    return [found for found in api.get(f"cocoonsnapshots{query}", deadline)["items"]
            if "deletionTimestamp" not in found["metadata"]]


def find_all(api: Api, query: str, deadline: Deadline) -> list[Snapshot]:
    """Returns them oldest first. `query` is from _labels.query()."""
    shown = [found for found in _selected(api, query, deadline) if BUILD_STEP not in found["metadata"].get("labels", {})]
    return list(map(_record, sorted(shown, key=lambda found: (found["metadata"]["creationTimestamp"], found["metadata"]["name"]))))


def build_number(found: Object, name: str) -> int | None:
    """Returns the number with which a snapshot has that build's name, if it has a valid one."""
    value = found["metadata"].get("labels", {}).get(BUILD_NAME + name, "")
    return int(value) if re.fullmatch("[0-9]+", value) else None


def builds_named(api: Api, name: str, deadline: Deadline) -> list[Object]:
    """Returns the snapshots that have that build's name. The name means the last of them."""
    if not DNS_LABEL.fullmatch(name):
        return []
    named = [found for found in _selected(api, _labels.query(BUILD_NAME + name), deadline) if build_number(found, name) is not None]
    return sorted(named, key=lambda found: (build_number(found, name), found["metadata"]["name"]))


def check_hides_no_build(api: Api, name: str, deadline: Deadline) -> None:
    """For a new snapshot, whose memory would otherwise be handed out in place of that build."""
    builds = []
    with contextlib.suppress(ApiError):  # taking a snapshot needs no right to list them
        builds = builds_named(api, name, deadline)
    if builds:
        raise NameTaken(f"{deadline.what}: the name is that of a build; choose another name, or call delete_snapshot() first")


def find(api: Api, name: str, deadline: Deadline) -> Object:
    """Returns the CocoonSnapshot that a user means by `name`, which is from name_of(): the one of exactly that name, or
    else the latest build with that name. If there is neither, it raises an ApiError with the status 404."""
    try:
        return api.get(f"cocoonsnapshots/{name}", deadline)
    except ApiError as error:
        if error.status != 404:
            raise
    if builds := builds_named(api, name, deadline):
        return builds[-1]
    raise ApiError(f"{deadline.what}: CocoonSnapshot {name} was not found in namespace {api.namespace}, and no build has "
                   "that name; snapshots() lists those that exist", 404)


def delete(api: Api, name: str, deadline: Deadline) -> bool:
    """Returns whether the name existed. As in the plugin, a build with another name only loses this one, and earlier
    builds of the name go too, or the name would lead to one of them."""
    try:
        exact = api.get(f"cocoonsnapshots/{name}", deadline)
    except ApiError as error:
        if error.status != 404:
            raise
        exact = None
    chosen = [exact] if exact else builds_named(api, name, deadline)
    for found in chosen:
        path, uid = f"cocoonsnapshots/{found['metadata']['name']}", found["metadata"]["uid"]
        with deadline.requesting("The snapshot is deleted"):
            if exact or _record(found).build_names == (name,):
                api.delete(path, uid)
            else:
                api.patch(path, {"metadata": {"uid": uid, "labels": {BUILD_NAME + name: None}}}, deadline)
    return any("deletionTimestamp" not in found["metadata"] for found in chosen)
