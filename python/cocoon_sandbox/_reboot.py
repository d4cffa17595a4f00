"""Asks the operator to reboot a sandbox from its disk, and waits for the result. Everything here blocks.

Only the operator edits the spec, and it removes the request in the same write. So a request that is still on the set
has changed nothing, and can be cancelled. The set holds one request and one result, so clients take turns."""
import dataclasses
import json
import logging
import time
from secrets import token_hex

from . import _values
from ._api import GROUP, REQUEST_SECONDS, Object
from ._deadline import Deadline
from ._errors import ApiError, ConditionError, Error, Paused, SandboxGone, Timeout, Unsupported, validating_fields
from ._notices import Wait
from ._objects import Objects

REQUEST, RECORD = f"{GROUP}/reboot-request", f"{GROUP}/reboot"  # CC_KEY_REBOOT_REQUEST and CC_KEY_REBOOT
RESPONSE_SECONDS = 30  # a standby operator takes over within this time
HANDOVER_SECONDS = 2  # as in the plugin, which polls each second
_POLL_SECONDS = 0.2
_NO_RESPONSE = "the operator has not responded; check that it runs"
log = logging.getLogger(__package__)


@dataclasses.dataclass(frozen=True)
class Reboot:
    """`synced` is True if the booted disk has each write that the guest had completed. Otherwise it booted as after a power cut."""
    synced: bool


def sizes(cpu: object, memory: object, storage: object) -> dict[str, str]:
    """Returns the sizes that are not None, as Kubernetes quantities."""
    given = (("cpu", cpu, _values.cpus), ("memory", memory, _values.memory), ("storage", storage, _values.memory))
    with validating_fields():
        return {name: read(name, value) for name, value, read in given if value is not None}


def is_under_way(found: Object) -> bool:
    return bool(found.get("status", {}).get("reboot", {}).get("phase") == "Rebooting")


def _pending_request(found: Object) -> str:
    """Returns the request that awaits a response, or "". One that a tool has applied again stays, and gets none."""
    request: str = found["metadata"].get("annotations", {}).get(REQUEST, "")
    answered = found.get("status", {}).get("reboot", {}).get("id")
    return "" if answered and json.dumps(answered) in request else request


class _Request:
    def __init__(self, objects: Objects) -> None:
        self._objects, self._id = objects, f"python-{token_hex(8)}"
        self.may_be_written = False
        self._answered: str | None = None  # the request whose status was last seen while this one waited for its turn

    def _is_in(self, found: Object, annotation: str) -> bool:
        return self._id in found["metadata"].get("annotations", {}).get(annotation, "")

    def status(self, found: Object) -> Object:
        """Returns status.reboot, or an empty object while that belongs to another request."""
        status: Object = found.get("status", {}).get("reboot", {})
        return status if status.get("id") == self._id else {}

    def _read(self, deadline: Deadline) -> Object:
        return self._objects.read(deadline, self._objects.set_path)

    def _annotate(self, found: Object, value: str | None, deadline: Deadline) -> bool:
        """Returns False if the set has changed since the version `found`."""
        metadata = {"resourceVersion": found["metadata"]["resourceVersion"], "annotations": {REQUEST: value}}
        try:
            self._objects.patch({"metadata": metadata}, deadline, self._objects.set_path)
        except ApiError as error:
            if error.status != 409:
                raise
            return False
        return True

    def _is_written(self, found: Object) -> bool:
        return self._is_in(found, REQUEST) or self._is_in(found, RECORD) or bool(self.status(found))

    def _await_turn(self, deadline: Deadline) -> Object:
        """Returns a version that has this request, or no other request or reboot. After one, its client gets some time
        to read the result."""
        turn, pending, limit = 0.0, "", 0.0
        with deadline.waiting(Wait("Rebooting", "another client's reboot has not ended")):
            while not self._is_written(found := self._read(deadline)):
                now, earlier, pending = time.monotonic(), pending, _pending_request(found)
                if is_under_way(found) or pending != earlier:
                    limit = now + RESPONSE_SECONDS
                seen, self._answered = self._answered, found.get("status", {}).get("reboot", {}).get("id", "")
                # A whole reboot may have passed between two reads.
                if is_under_way(found) or pending or seen not in (None, self._answered):
                    turn = now + HANDOVER_SECONDS
                if now >= turn:
                    break
                if pending and now > limit:
                    raise Unsupported(f"{deadline.what}: {_NO_RESPONSE}. Nothing was changed")
                time.sleep(min(_POLL_SECONDS, deadline.step()))
        return found

    def write(self, wanted: dict[str, str], deadline: Deadline) -> None:
        """A conflict may follow a write whose response was lost, and that write must not be repeated."""
        while not self._is_written(found := self._await_turn(deadline)):
            request = {"id": self._id, "uid": found["metadata"]["uid"], "generation": found["metadata"]["generation"]}
            self.may_be_written = True
            if self._annotate(found, json.dumps({**request, **wanted}), deadline):
                return
            deadline.step()

    def cancel(self, what: str) -> bool:
        """Removes the request, and returns whether it was still on the set."""
        deadline = Deadline(what, REQUEST_SECONDS)
        while self._is_in(found := self._read(deadline), REQUEST):
            if self._annotate(found, None, deadline):
                return True
            deadline.step()
        return False

    def await_response(self, deadline: Deadline) -> Object:
        """Returns a version whose status.reboot is of this request. A request waits for an earlier reboot to end."""
        limit = time.monotonic() + RESPONSE_SECONDS
        with deadline.waiting(Wait("NoStatus", _NO_RESPONSE)):
            while not self.status(found := self._read(deadline)):
                if self._is_in(found, RECORD) or (self._is_in(found, REQUEST) and is_under_way(found)):
                    limit = time.monotonic() + RESPONSE_SECONDS
                elif time.monotonic() > limit and not self._is_in(found, REQUEST):
                    raise ConditionError(f"{deadline.what}: the result is unknown: another client has replaced the request",
                                         "Superseded")
                elif time.monotonic() > limit and self.cancel(deadline.what):
                    raise Unsupported(f"{deadline.what}: {_NO_RESPONSE}. Nothing was changed")
                time.sleep(min(_POLL_SECONDS, deadline.step()))
        return found

    def await_end(self, deadline: Deadline) -> Object:
        """Waits until the reboot has ended, and returns its last status."""
        while True:
            found = self._objects.wait(self.await_response(deadline),
                                       lambda version: self.status(version).get("phase") != "Rebooting", deadline)
            if status := self.status(found):
                return status


def _abandon(request: _Request, error: BaseException, objects: Objects, deadline: Deadline) -> None:
    """A request that stayed on the set would reboot the guest whenever an operator finds it."""
    try:
        is_undone = not request.may_be_written or request.cancel(deadline.what)
        outcome = "Nothing was changed" if is_undone else "A reboot that has begun continues"
    except SandboxGone:
        return
    except Error as failure:
        outcome = "The guest may still be rebooted"
        log.warning("%s; to cancel the reboot, run: kubectl annotate -n %s %s %s-", failure, objects.api.namespace,
                    objects.set_path, REQUEST)
    deadline.outcome = outcome
    if isinstance(error, Timeout):
        error.args = (f"{error}. {outcome}",)


def _ask(objects: Objects, wanted: dict[str, str], deadline: Deadline) -> Object:
    request = _Request(objects)
    try:
        request.write(wanted, deadline)
        return request.await_end(deadline)
    except BaseException as error:
        _abandon(request, error, objects, deadline)
        raise


def reboot(objects: Objects, wanted: dict[str, str], deadline: Deadline) -> Reboot:
    """Returns when the rebooted guest is Ready. `wanted` is from sizes()."""
    # Outdated: the spec has changed since the request was written, so the operator has done nothing.
    while (status := _ask(objects, wanted, deadline)).get("reason") == "Outdated":
        time.sleep(min(_POLL_SECONDS, deadline.step()))
    if status.get("phase") != "Completed":
        reason, outcome = status.get("reason", ""), ". Nothing was changed" if status.get("phase") == "Refused" else ""
        raise ConditionError(f"{deadline.what}: {reason}: {status.get('message')}{outcome}", reason)
    deadline.outcome = "The guest has been rebooted, and is not ready yet"
    if not (synced := status.get("synced", False)):
        log.warning("%s: the guest's files were not synced, and it has booted as after a power cut; its latest writes may "
                    "be missing", deadline.what)
    try:
        objects.await_ready(objects.read(deadline), deadline, has_state=True)
    except Paused as error:
        raise Paused(f"{error}. The guest has been rebooted") from None
    return Reboot(synced)
