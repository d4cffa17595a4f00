"""Asks the operator to roll a sandbox back to a snapshot, and waits for the result. Everything here blocks.

The operator stores the phase Replacing before it changes a guest's state, and only on the version of the set that it
has read. So a request that is removed from a version without that phase has changed nothing, and never will.
The set is polled, because a watch would not notice a cancelled task in time to remove the request.

A rollback is requested once the snapshot is ready and any earlier rollback has ended. A client that is killed, or cannot
reach the API server, leaves its request on the set."""
import logging
import time
from secrets import token_hex

from . import _snapshots
from ._api import REQUEST_SECONDS, Object, describe
from ._deadline import Deadline
from ._errors import ApiError, ConditionError, Error, Paused, SandboxGone
from ._notices import ORDINARY, Wait
from ._objects import SET, Objects

CANCELLED = "python.cocoonstack.io/cancelled-restore"  # an annotation that only serves to change the set's version
_POLL_SECONDS = 0.2
_UNCHANGED = "The sandbox was not rolled back, and no request remains"
_NO_RESPONSE = Wait("NoStatus", "the operator has not seen the request yet; check that it runs")
log = logging.getLogger(__package__)


def _key(request: Object) -> str:
    """As in status.restore.finishedRequests."""
    return f"{request.get('snapshotName', '')}/{request.get('requestID', '')}"


def _status(found: Object) -> Object:
    return dict(found.get("status", {}).get("restore", {}))


def _obstacle(found: Object) -> Wait | None:
    """Returns why a new request must wait. One that the operator has left Pending has touched nothing, and is replaced."""
    status, request = _status(found), found["spec"].get("restore")
    if not found.get("status", {}).get("phase"):  # the operator would take the request for that of a backup, and skip it
        return Wait("NoStatus", "no status yet; check that the operator runs")
    if status.get("phase") in ("Hibernating", "Replacing") or (request and _key(request) != _key(status)):
        return Wait("Restoring", "an earlier rollback has not ended")
    return None


class _Request:
    def __init__(self, objects: Objects, snapshot: str) -> None:
        self._objects, self._fields = objects, {"snapshotName": snapshot, "requestID": f"python-{token_hex(8)}"}
        self._sent_for = ""  # the version of the set to which the request was last sent

    def _read(self, deadline: Deadline) -> Object:
        return self._objects.read(deadline, self._objects.set_path)

    def _is_in_spec(self, found: Object) -> bool:
        return bool(found["spec"].get("restore") == self._fields)

    def _progress(self, found: Object) -> Object:
        """Returns status.restore, or an empty object while the operator has not reported on this request."""
        if _key(status := _status(found)) == _key(self._fields):
            return status
        return {"phase": "Completed"} if _key(self._fields) in status.get("finishedRequests", []) else {}

    def _edit(self, found: Object, request: Object | None, annotations: Object, deadline: Deadline) -> bool:
        """Returns False if the set has changed since the version `found`."""
        metadata = {"resourceVersion": found["metadata"]["resourceVersion"], "annotations": annotations}
        try:
            self._objects.patch({"metadata": metadata, "spec": {"restore": request}}, deadline, self._objects.set_path)
        except ApiError as error:
            if error.status != 409:
                raise
            return False
        return True

    def write(self, deadline: Deadline) -> Object:
        """Returns the set from before the write. A conflict may follow a write whose response was lost."""
        with deadline.waiting(_NO_RESPONSE):
            while not (self._is_in_spec(found := self._read(deadline)) or self._progress(found)):
                if found.get("status", {}).get("suspendReason") == "Expired":
                    raise Paused(f"{deadline.what}: the sandbox has expired; call extend()")
                if obstacle := _obstacle(found):
                    deadline.state = obstacle
                    time.sleep(min(_POLL_SECONDS, deadline.step()))
                    continue
                deadline.step()
                self._sent_for = found["metadata"]["resourceVersion"]
                if self._edit(found, self._fields, {}, deadline):
                    break
        return found

    def await_end(self, deadline: Deadline) -> Object:
        """Returns status.restore once it is Completed."""
        with deadline.waiting(_NO_RESPONSE):
            while (status := self._progress(found := self._read(deadline))).get("phase") != "Completed":
                phase, reason = status.get("phase"), status.get("reason", "")
                # The operator's cache may not have the snapshot's last status yet.
                if phase in ("Failed", "Skipped") or (phase == "Pending" and reason != "SnapshotNotReady"):
                    raise ConditionError(f"{deadline.what}: {reason}: {status.get('message')}",
                                         "Superseded" if reason == "Cancelled" else reason)
                if phase != "Replacing" and not self._is_in_spec(found):
                    raise ConditionError(f"{deadline.what}: another client has changed spec.restore", "Superseded")
                deadline.state = Wait(reason, f"{reason}: {status.get('message')}", ORDINARY) if status else _NO_RESPONSE
                time.sleep(min(_POLL_SECONDS, deadline.step()))
        return status

    def cancel(self, what: str) -> str:
        """Removes the request unless it is too late, and returns a sentence about the sandbox's state."""
        deadline = Deadline(what, REQUEST_SECONDS)
        while self._sent_for:
            status = self._progress(found := self._read(deadline))
            replaced = status.get("replacedSnapshotName")
            undo = f"; restore({replaced!r}) brings back the state from before" if replaced else ""
            if status.get("phase") in ("Replacing", "Completed"):
                return f"It was too late to cancel the rollback, which {'is done' if status['phase'] == 'Completed' else 'continues'}{undo}"
            if self._is_in_spec(found):
                is_removed = self._edit(found, None, {}, deadline)
            else:
                # A write that is still on its way is refused once the set has another version.
                is_removed = found["metadata"]["resourceVersion"] != self._sent_for or self._edit(
                    found, found["spec"].get("restore"), {CANCELLED: self._fields["requestID"]}, deadline)
            if is_removed:
                is_partial = status.get("phase") == "Failed" and replaced
                return f"The rollback has failed after it had begun{undo}" if is_partial else _UNCHANGED
            deadline.step()
        return _UNCHANGED


def _abandon(request: _Request, error: BaseException, objects: Objects, deadline: Deadline) -> None:
    """A request that stayed on the set would roll the guest back whenever its obstacle goes away."""
    try:
        deadline.outcome = request.cancel(deadline.what)
    except SandboxGone:
        return
    except Error as failure:
        deadline.outcome = ("The sandbox may still be rolled back; to cancel that, run: kubectl patch -n "
                            f"""{objects.api.namespace} {objects.set_path} --type=merge -p '{{"spec":{{"restore":null}}}}'""")
        log.warning("%s", failure)
    if isinstance(error, Error):
        error.args = (f"{error}. {deadline.outcome}",)


def _usable_snapshot(objects: Objects, name: str, deadline: Deadline) -> str:
    """Returns the name of the CocoonSnapshot once it is ready."""
    first = _snapshots.find(objects.api, name, deadline)
    found = objects.api.wait(first, lambda version: version.get("status", {}).get("phase") in ("Ready", "Failed"), deadline)
    name = str(first["metadata"]["name"])
    if not found:
        raise ConditionError(f"{deadline.what}: CocoonSnapshot {name} was deleted; name another one", "Deleted")
    if found["status"]["phase"] == "Failed":
        raise ConditionError(f"{deadline.what}: CocoonSnapshot {name} has failed ({describe(found)}); name another one",
                             "SnapshotFailed")
    return name


def restore(objects: Objects, name: str, deadline: Deadline) -> str | None:
    """Returns when the guest is Ready, with the name of the snapshot that has the replaced state."""
    deadline.outcome = _UNCHANGED
    found = objects.read(deadline, objects.set_path)
    its_set = objects if objects.kind == SET else Objects(objects.api, SET, objects.set_name).bind(found)
    request = _Request(objects, _usable_snapshot(objects, name, deadline))
    deadline.outcome = ""
    try:
        before = request.write(deadline)
        replaced: str | None = request.await_end(deadline).get("replacedSnapshotName")
    except BaseException as error:
        _abandon(request, error, objects, deadline)
        raise
    deadline.outcome = done = "The sandbox has been rolled back, and is not ready yet"
    try:
        # Only now, so that a refused rollback leaves a paused sandbox paused.
        if before["spec"].get("suspend") or "idle" in before["spec"]:
            its_set.resume(deadline, done)
        else:
            its_set.await_ready(its_set.read(deadline), deadline, has_state=True)
        # A claim's status follows the set's, so it could still have had the Ready from before.
        if objects is not its_set:
            objects.await_ready(objects.read(deadline), deadline, has_state=True)
    except Paused as error:
        raise Paused(f"{error}. The sandbox has been rolled back") from None
    return replaced
