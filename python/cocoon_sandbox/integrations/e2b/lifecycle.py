"""Creating, changing, pausing, resuming and deleting sandboxes. Everything here blocks.

The server may die after any write. So a sandbox's state and expiry are both on its CocoonSet, where one write changes
them together. Until a new sandbox has its record, no request finds it, and a provisional expiry deletes it."""
import contextlib
import datetime
from collections.abc import Callable

from ... import _domains, _reboot, _specs
from ..._api import Api, Object, condition
from ..._deadline import Deadline
from ..._errors import ApiError, ConditionError, Paused, SandboxGone, Timeout
from ..._objects import CLAIM, SET, Objects, wake_request
from . import limits, records
from .errors import Refusal
from .options import DEFAULT_SECONDS
from .records import Entry, Record
from .specs import Manifest, expiry, updated_egress
from .tokens import Sealer, object_name_of

PROVISIONAL_SECONDS = 2 * limits.START_SECONDS
_ATTEMPTS = 20
# With the policy `retain`, a suspended set would get a pod, and run until that hibernates.
WITHOUT_PODS = {"suspend": True, "hibernatePolicy": "release"}
IsWaiting = Callable[[], bool]  # whether the caller is still connected


def _await_guest(objects: Objects, found: Object, deadline: Deadline) -> None:
    """A set with spec.egress needs a node that the cluster may lack. An SDK must learn that before it stops waiting."""
    if "egress" in found["spec"]:
        with contextlib.suppress(Timeout):
            return objects.await_ready(found, Deadline(deadline.what, limits.SCHEDULING_SECONDS))
        found = objects.read(deadline)
        set_name = found.get("status", {}).get("setName")
        its_set = objects.read(deadline, f"cocoonsets/{set_name}") if set_name else found
        if (waiting := condition(its_set, "Reconciling")).get("reason") == "PodUnschedulable":
            raise Refusal(409, "a sandbox with a restricted network needs a node that has guest networking turned on, "
                               f"and free capacity: {waiting.get('message')}")
    objects.await_ready(found, deadline)


def _start(objects: Objects, spec: Object, maker: str, deadline: Deadline) -> None:
    """Returns when the new claim or set is Ready, or else deletes it."""
    creating = objects.begin_create(spec, {_specs.CREATED_BY: maker})
    try:
        _await_guest(objects, deadline.result(creating), deadline)
    except BaseException:
        objects.undo_create(creating)
        raise


def _await_restrictions(objects: Objects, found: Object, deadline: Deadline) -> None:
    def is_known(version: Object) -> bool:
        return condition(version, "NetworkPolicyEnforced").get("status") in ("True", "False")

    if "egress" in found["spec"]:
        verdict = condition(objects.wait(found, is_known, deadline), "NetworkPolicyEnforced")
        if verdict["reason"] not in ("Enforced", "Audit"):  # Audit enforces a list of names too
            raise Refusal(409, f"the sandbox's network cannot be restricted: {verdict.get('message')}")


def await_restricted(objects: Objects, found: Object, deadline: Deadline) -> None:
    """Until a set that is no copy of a sandbox is Ready, and its node enforces its domain list."""
    _await_guest(objects, found, deadline)
    _await_restrictions(objects, objects.read(deadline), deadline)


def _check_snapshot(api: Api, manifest: Manifest) -> None:
    """Whoever may write snapshots could have replaced it after it was chosen."""
    if manifest.snapshot_uid:
        found = records.get(api, f"cocoonsnapshots/{manifest.spec.get('fromSnapshot') or manifest.spec['copyOf']['snapshotName']}")
        if not found or found["metadata"]["uid"] != manifest.snapshot_uid:
            raise Refusal(409, "the template was deleted while the sandbox started")


def _claim_owners(found: Object | None) -> Object:
    """While a timeout is to delete the set, that set owns its claim, which would otherwise be left behind.
    A sandbox that is kept has no such reference: restored from a backup, a stale one would get it deleted."""
    owners = found and [{"apiVersion": found["apiVersion"], "kind": SET, "name": found["metadata"]["name"],
                         "uid": found["metadata"]["uid"]}]
    return {"metadata": {"ownerReferences": owners}}


def _tie_claim(entry: Entry, is_tied: bool) -> None:
    if entry.claim_path:
        entry.api.call("PATCH", entry.claim_path, _claim_owners(entry.set if is_tied else None))


def _move_expiry_to_set(claim: Objects, deadline: Deadline) -> None:
    found = claim.patch({"spec": expiry(PROVISIONAL_SECONDS, pauses=False)}, deadline, claim.set_path)
    claim.patch({**_claim_owners(found), "spec": {"lifecycle": None}}, deadline)


def create(api: Api, sandbox_id: str, manifest: Manifest, record: Record, *, maker: str, publisher: Sealer | None,
           is_waiting: IsWaiting) -> Entry:
    """The timeout starts when the guest is ready. With a `publisher`, its ports are public."""
    objects = Objects(api, manifest.kind, object_name_of(sandbox_id) or "")
    deadline = objects.deadline(f"create from {record.template}", limits.START_SECONDS)
    spec = {**manifest.spec, **_specs.lifecycle(manifest.kind, PROVISIONAL_SECONDS)}
    try:
        _start(objects, spec, maker, deadline)
    except SandboxGone:
        if end := spec.get("fork", {}).get("deadline"):
            raise Refusal(409, f"create from {record.template}: the sandbox was deleted before it was ready. It has "
                               f"the deadline {end} from the maxClaimDuration of its source's pool; create a "
                               "sandbox from the pool or from a snapshot") from None
        raise
    try:
        _await_restrictions(objects, objects.read(deadline, objects.set_path), deadline)
        _check_snapshot(api, manifest)
        if not is_waiting():
            raise Refusal(408, "the caller has disconnected")
        if manifest.kind == CLAIM:
            _move_expiry_to_set(objects, deadline)
        record = record.model_copy(update={
            "public_mark": publisher.mark(*records.public_facts(sandbox_id, objects.set_uid)) if publisher else "",
            "started": _now_in_milliseconds(), "is_resuming": False})
        metadata = {"uid": objects.set_uid, "labels": {records.ID_LABEL: sandbox_id},
                    "annotations": {**record.annotations(), **records.widest_annotation(manifest.widest)}}
        patch = {"metadata": metadata, "spec": expiry(record.timeout, record.auto_pause)}
        entry = Entry(api, sandbox_id, objects.patch(patch, deadline, objects.set_path), record)
        if record.auto_pause:
            _tie_claim(entry, False)
        return entry
    except BaseException:
        objects.discard(objects.path)
        raise


def _now_in_milliseconds() -> datetime.datetime:
    """JavaScript's precision, so that a time that it sends back compares as equal."""
    now = datetime.datetime.now(datetime.timezone.utc)
    return now.replace(microsecond=now.microsecond // 1000 * 1000)


def _update(entry: Entry, decide: Callable[[Entry], Object | None], is_resuming: bool = False) -> Entry:
    """Writes the fields of the spec that `decide` returns, and only to the version that it has seen.
    Otherwise a late timeout could delete a sandbox that another request has just paused."""
    for _ in range(_ATTEMPTS):
        if (spec := decide(entry)) is None:
            return entry
        record = entry.record.model_copy(update={"is_resuming": is_resuming})
        wake = wake_request()["metadata"]["annotations"] if is_resuming and "idle" in entry.set["spec"] else {}
        metadata = {"resourceVersion": entry.set["metadata"]["resourceVersion"],
                    "annotations": {**record.annotations(), **wake}}
        try:
            written = entry.api.call("PATCH", f"cocoonsets/{entry.name}", {"metadata": metadata, "spec": spec})
            return Entry(entry.api, entry.id, written, record)
        except ApiError as error:
            if error.status not in (404, 409):
                raise
        entry = entry.again()
    raise Refusal(503, f"CocoonSet {entry.name} keeps changing; try again")


def set_timeout(entry: Entry, seconds: int, may_shorten: bool = True) -> Entry:
    # Once for all attempts, or concurrent requests would keep outbidding each other.
    wanted = expiry(seconds, entry.record.auto_pause)

    def decide(current: Entry) -> Object | None:
        if current.is_paused:
            raise Refusal(409, "the sandbox is paused; connect to it to resume it")
        old, new = _specs.shutdown_time_of(current.set), _specs.shutdown_time_of({"spec": wanted})
        return wanted if may_shorten or current.record.is_resuming or (old and new and new > old) else None
    return _update(entry, decide)


def set_names(entry: Entry, names: list[str] | None) -> None:
    """Replaces the domain list, and returns when the node enforces it. None asks for all that the template allows."""
    def decide(found: Object) -> tuple[Object | None, Object]:
        widest = records.widest_egress(found)
        return updated_egress(widest, names), records.widest_annotation(widest)

    objects = entry.objects()
    deadline = objects.deadline("update the network", limits.START_SECONDS)
    try:
        _domains.await_confirmation(objects, _domains.write(objects, decide, deadline), deadline)
    except SandboxGone:
        raise
    except ConditionError as error:
        raise Refusal(409, str(error)) from None


def pause(entry: Entry) -> None:
    """Returns when the guest is in the registry, where it stays until it is killed."""
    entry = _update(entry, lambda _: {"suspend": True, "lifecycle": None})
    _tie_claim(entry, False)
    objects = entry.objects()
    objects.await_change(entry.set, objects.deadline("pause", limits.START_SECONDS))


def _needs_resume(entry: Entry) -> bool:
    """Concurrent requests share one resume. One that no request has finished may have been suspended again since."""
    if not entry.record.is_resuming or entry.set["spec"].get("suspend"):
        return entry.is_paused
    status = entry.set.get("status", {})
    return bool(status.get("suspendReason") and status["observedGeneration"] == entry.set["metadata"]["generation"])


def _boot_from_disk(objects: Objects, deadline: Deadline) -> None:
    try:
        _reboot.reboot(objects, {}, deadline)
    except SandboxGone:
        raise
    except ConditionError as error:
        raise Refusal(409, str(error)) from None


def connect(entry: Entry, seconds: int, is_waiting: IsWaiting, reboots: bool = False) -> Entry:
    """Resumes or reboots a paused sandbox with that timeout, or lengthens the timeout of a running one.
    If a resume fails or its caller has left, the sandbox is paused again later instead of deleted."""
    def begin(current: Entry) -> Object | None:
        if not _needs_resume(current):
            return None
        # For a reboot, the set stays suspended until the operator accepts the request. So an operator that cannot
        # reboot does not restore the guest's memory instead.
        return {"suspend": reboots, **expiry(PROVISIONAL_SECONDS, pauses=True)}

    entry = _update(entry, begin, is_resuming=True)
    if entry.record.is_resuming:
        objects = entry.objects()
        deadline = objects.deadline("resume", limits.START_SECONDS)
        if reboots and entry.is_paused:
            _boot_from_disk(objects, deadline)
        else:
            # Another request's reboot first resumes the guest to sync it.
            found = objects.wait(objects.await_change(entry.set, deadline), lambda version: not _reboot.is_under_way(version), deadline)
            objects.await_ready(found, deadline, has_state=True)
        if not is_waiting():
            raise Refusal(408, "the caller has disconnected")
        entry = entry.again()
        _tie_claim(entry, not entry.record.auto_pause and not entry.is_paused)
    return set_timeout(entry, seconds, may_shorten=False)


def running(entry: Entry, is_waiting: IsWaiting) -> Entry:
    """For a request with a token, which resumes a sandbox that has autoResume."""
    if entry.record.auto_resume and (entry.is_paused or entry.record.is_resuming):
        return connect(entry, max(entry.record.timeout, DEFAULT_SECONDS), is_waiting)
    if entry.is_paused:
        raise Paused("it is paused; connect to it to resume it")
    return entry


def kill(entry: Entry) -> None:
    """The set would follow its claim by itself, but until then requests would still find it."""
    objects = entry.objects()
    if entry.claim_path:
        objects.delete(entry.claim_path)
    objects.delete(objects.path)
