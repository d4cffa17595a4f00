"""The CocoonSnapshots in which builds keep their finished steps. No failure here fails a build.

Anybody who may write snapshots can set a label. So, as for a finished build, the spec of the build's set names the
snapshot and its keys, and the operator copies that into the snapshot's status.

A step is kept only if the work since the last kept step took more than twice the time of a snapshot, and if all the build's
snapshots have added at most an eighth to its duration. A finished build also counts as a kept step, unless it has a
`command`, `ready`, `systemd` or a cache mount. Steps are kept only while less than half of a quota on snapshots is used, and
are deleted if a build finds that quota full. If one is lost, or takes longer to start than its steps did, the build warns
and uses an earlier one."""
import contextlib
import dataclasses
import itertools
import json
import time
from collections.abc import Mapping
from urllib.parse import quote

from .._api import GROUP, Api, Object
from .._deadline import Deadline
from .._errors import ApiError, Error
from .._objects import Objects
from .._snapshots import BUILD_STEP as STEP
from .._specs import FOR_FORK
from .builder import is_capture_of
from .prefixes import Prefix

BY_DEFINITION, BY_CONTENT = "build.cocoonstack.io/definition", "build.cocoonstack.io/content"  # labels with the keys
PROOF = "cocoon-build-step"  # a pod annotation
LIFETIME_SECONDS = 7 * 24 * 3600
STEPS_MAX = 32  # in a namespace
_LOCAL_MAX = 8  # half of the local captures that a node takes for a namespace, so that forks stay fast
_QUOTA = f"count/cocoonsnapshots.{GROUP}"
_KEYS_AT_ONCE = 64  # in one URL
_ROOM_SECONDS = 180  # the deletion of a snapshot may wait two minutes for a late write


@dataclasses.dataclass(frozen=True)
class Kept:
    """A kept step, or a finished build. It has the first `count` steps, and `script` has run the last of them."""
    metadata: Object
    count: int
    prefix: Prefix
    script: str

    @property
    def name(self) -> str:
        return str(self.metadata["name"])


def proof_of(snapshot: str, prefix: Prefix, script: str) -> str:
    return json.dumps({"snapshot": snapshot, "script": script, "prefix": dataclasses.asdict(prefix)})


def labels_of(prefix: Prefix) -> dict[str, str]:
    return {BY_DEFINITION: prefix.definition, BY_CONTENT: prefix.content}


def annotate(objects: Objects, annotations: Mapping[str, str | None], deadline: Deadline) -> None:
    """Blocks until a new snapshot of that set would have those pod annotations in its status."""
    objects.await_change(objects.patch({"spec": {"podMetadata": {"annotations": annotations}}}, deadline), deadline)


def _proven(found: Object, label: str, counts: Mapping[str, int]) -> Kept | None:
    """A copy of a build has its annotation, but not the name of its family."""
    status, metadata = found.get("status", {}), found["metadata"]
    with contextlib.suppress(KeyError, TypeError, ValueError):
        spec = status["forkTemplate"]["spec"]
        proof = json.loads(spec["podMetadata"]["annotations"][PROOF])
        prefix = Prefix(**proof["prefix"])
        can_start = status["phase"] == "Ready" or (status["phase"] == "Pending" and "localCapture" in status)
        if can_start and proof["snapshot"] == metadata["name"] and is_capture_of(found, spec["fork"]["family"]):
            return Kept(metadata, counts[labels_of(prefix)[label]], dataclasses.replace(prefix, seconds=float(prefix.seconds)),
                        str(proof["script"]))
    return None


def _last_use(found: Object) -> int:
    """The step that was used last has the highest number."""
    text = found["metadata"]["labels"][STEP]
    return int(text) if text.isdecimal() else 0


class KeptSteps:
    """For one build. One that is `is_forced` starts only from its own steps, and drops those that it would have used.
    One that `has_secrets` leaves no step. Everything here blocks."""

    def __init__(self, api: Api, is_forced: bool, has_secrets: bool, deadline: Deadline) -> None:
        self._api, self._is_forced, self.has_secrets, self._deadline = api, is_forced, has_secrets, deadline
        self._own: set[str] = set()
        self._temporary: list[str] = []

    def _list(self, selector: str) -> list[Object]:
        with contextlib.suppress(ApiError):
            found = self._api.get(f"cocoonsnapshots?labelSelector={quote(selector)}", self._deadline)["items"]
            return [each for each in found if "deletionTimestamp" not in each["metadata"]]
        return []

    def _steps(self) -> list[Object]:
        """The one that was used last comes last."""
        return sorted(self._list(STEP), key=_last_use)

    def _quotas(self) -> list[tuple[int, int]]:
        """How many snapshots each allows, and how many it has counted. Raises ApiError."""
        from kubernetes.utils import parse_quantity  # a slow import
        statuses = [each.get("status", {}) for each in self._api.get("resourcequotas", self._deadline)["items"]]
        return [(int(parse_quantity(status["hard"][_QUOTA])), int(parse_quantity(status.get("used", {}).get(_QUOTA, 0))))
                for status in statuses if _QUOTA in status.get("hard", {})]

    def _delete(self, name: str) -> None:
        with contextlib.suppress(Error):  # it expires anyway
            self._api.delete(f"cocoonsnapshots/{name}")

    def _relabel(self, kept: Kept, labels: Mapping[str, str | None]) -> None:
        with contextlib.suppress(ApiError):
            patch = {"metadata": {"uid": kept.metadata["uid"], "labels": labels}}
            self._api.patch(f"cocoonsnapshots/{kept.name}", patch, self._deadline)

    def find(self, label: str, counts: Mapping[str, int]) -> list[Kept]:
        """`counts` has the number of steps for each key. The longest comes first, and of equal ones the newest."""
        listed = (each for keys in itertools.batched(counts, _KEYS_AT_ONCE, strict=False)
                  for each in self._list(f"{label} in ({','.join(keys)})"))
        found = [kept for each in listed if (kept := _proven(each, label, counts))]
        if self._is_forced:
            for kept in (kept for kept in found if kept.name not in self._own):
                self._relabel(kept, {BY_DEFINITION: None, BY_CONTENT: None})
                if STEP in kept.metadata["labels"]:
                    self._delete(kept.name)
            found = [kept for kept in found if kept.name in self._own]
        return sorted(found, key=lambda kept: (kept.count, kept.metadata["creationTimestamp"]), reverse=True)

    def confirm_use(self, kept: Kept) -> bool:
        """After a guest has started from it. Returns False if another snapshot has taken its name meanwhile."""
        if self._api.get(f"cocoonsnapshots/{kept.name}", self._deadline)["metadata"]["uid"] != kept.metadata["uid"]:
            return False
        if STEP in kept.metadata["labels"]:
            self._relabel(kept, {STEP: str(max(map(_last_use, self._steps()), default=0) + 1)})
        return True

    def may_last(self) -> bool:
        """Steps leave the second half of a quota to the snapshots of users, and to those that undo a mistake."""
        with contextlib.suppress(ApiError):
            return not self.has_secrets and all(2 * (used + 1) <= hard for hard, used in self._quotas())
        return False

    def add(self, objects: Objects, name: str, prefix: Prefix, script: str, lasts: bool, deadline: Deadline) -> None:
        """Returns once the guest's host has the capture, which it uploads later. Raises Error. A step that does not
        `last` is only for this build."""
        steps = self._steps()
        self._own.add(name)
        self._temporary.append(name)
        is_local = sum(each.get("status", {}).get("phase") == "Pending" for each in steps) < _LOCAL_MAX
        labels = {**labels_of(prefix), STEP: str(max(map(_last_use, steps), default=0) + 1)}
        seconds = LIFETIME_SECONDS if lasts else int(min(max(self._deadline.left(), 0), LIFETIME_SECONDS))
        try:
            annotate(objects, {PROOF: proof_of(name, prefix, script)}, deadline)
            objects.snapshot(name, True, seconds, deadline, {FOR_FORK: "true"} if is_local else {}, labels, may_be_local=is_local)
        except Error:
            self._delete(name)
            raise
        if lasts:
            self._temporary.remove(name)
            for surplus in steps[:max(len(steps) + 1 - STEPS_MAX, 0)]:
                self._delete(surplus["metadata"]["name"])

    def drop_temporary(self) -> None:
        while self._temporary:
            self._delete(self._temporary.pop())

    def make_room(self) -> None:
        """For a finished build, if a quota is full. The step that was used longest ago goes."""
        def is_full() -> bool:
            return any(used >= hard for hard, used in self._quotas())
        end = time.monotonic() + _ROOM_SECONDS
        with contextlib.suppress(ApiError):
            while is_full() and time.monotonic() < end:
                steps = self._api.get(f"cocoonsnapshots?labelSelector={STEP}", self._deadline)["items"]
                if not steps:
                    end = min(end, time.monotonic() + 2)  # a quota counts a deletion a moment later
                elif not any("deletionTimestamp" in each["metadata"] for each in steps):
                    self._delete(min(steps, key=_last_use)["metadata"]["name"])
                time.sleep(min(0.5, self._deadline.step()))
