"""A sandbox in the API server: a CocoonClaim with its CocoonSet, or a CocoonSet alone. Everything here blocks."""
import concurrent.futures
import contextlib
import logging
import time
from secrets import token_hex

from ._api import GROUP, REQUEST_SECONDS, TRANSIENT, Api, Object, checked_name, condition, describe
from ._deadline import Deadline, in_background
from ._errors import ApiError, ConditionError, Disturbed, Error, Paused, Unsupported
from ._specs import end_of, lifecycle

CLAIM, SET = "CocoonClaim", "CocoonSet"
TIMEOUT = 600
RETRY_SECONDS = 0.5
WAKE_REQUEST = f"{GROUP}/wake-request"
# Marks the sets that are sandboxes, so that attach() and sandboxes() never return another workload.
MANAGED_BY, MANAGER = "app.kubernetes.io/managed-by", "cocoon-sandbox"
# As in cc_claim_reason_is_error(). Any other reason means "wait".
ERROR_REASONS = frozenset({
    "PoolNotFound", "InvalidClaim", "TemplateFailed", "GuestFailed", "SetDeleted", "UnsupportedGuest", "UnsupportedNode",
    "IdentityNotConfirmed", "InvalidClaimRecord", "Forbidden", "SourceNotFound", "TooLarge", "CommandFailed"})
# The API server's responses to an exec into a pod that is missing or not scheduled.
NO_POD = (400, 404)
log = logging.getLogger(__package__)


def random_name(prefix: str) -> str:
    return f"{prefix[:50].rstrip('.')}-{token_hex(6)}"


class Objects:
    """`kind` and `name` are those of the object whose deletion ends the sandbox."""

    def __init__(self, api: Api, kind: str, name: str) -> None:
        self.api, self.kind, self.name, self.path = api, kind, name, f"{kind.lower()}s/{checked_name(name)}"
        self.set_name = self.set_uid = self.pod_name = ""

    @property
    def set_path(self) -> str:
        return f"cocoonsets/{self.set_name}"

    def deadline(self, operation: str, seconds: float | None) -> Deadline:
        return Deadline(f"sandbox {self.api.namespace}/{self.name}: {operation}", seconds)

    def bind(self, found: Object) -> "Objects":
        if self.kind == SET:
            self.set_name, self.set_uid, self.pod_name = self.name, found["metadata"]["uid"], f"{self.name}-0"
        else:
            status = found["status"]
            self.set_name, self.set_uid, self.pod_name = checked_name(status["setName"]), status["setUID"], status["podName"]
        return self

    def begin_create(self, spec: Object, annotations: Object | None) -> concurrent.futures.Future[Object]:
        metadata = {"labels": {MANAGED_BY: MANAGER} if self.kind == SET else {}, "annotations": annotations or {}}
        return in_background(lambda: self.api.create(self.kind, self.name, spec, True, metadata))

    def undo_create(self, creating: concurrent.futures.Future[Object]) -> None:
        # The deletion must not overtake the creation.
        if concurrent.futures.wait([creating], REQUEST_SECONDS).not_done:
            creating.add_done_callback(lambda _: self.discard(self.path))
        elif isinstance(error := creating.exception(), ApiError) and error.status < 500:
            # Refused, so there is nothing to warn of, unless an earlier attempt lost its response.
            with contextlib.suppress(Error):
                self.delete(self.path)
            return
        self.discard(self.path)

    def delete(self, path: str) -> None:
        try:
            self.api.call("DELETE", path)
        except ApiError as error:
            if error.status != 404:
                raise

    def discard(self, path: str) -> None:
        try:
            self.delete(path)
        except Error as error:
            log.warning("%s; if it exists, run: kubectl delete -n %s %s", error, self.api.namespace, path)

    def await_ready(self, first: Object, deadline: Deadline, has_state: bool = False) -> None:
        """has_state: the guest comes from a snapshot. The node retries that after a failure, so the caller waits."""
        def is_done(found: Object) -> bool:
            ready = _set_readiness(found) if self.kind == SET else condition(found)
            if ready.get("reason") in ERROR_REASONS and not (has_state and ready["reason"] == "GuestFailed"):
                raise ConditionError(f"{deadline.what}: {ready['reason']}: {ready.get('message')}", ready["reason"])
            return ready.get("status") == "True"
        found = self.api.wait(first, is_done, deadline)
        is_new = not self.set_uid
        if is_new and (warning := found["status"].get("fork", {}).get("warning")):
            log.warning("%s: %s", deadline.what, warning)
        self.bind(found)

    def pause(self, deadline: Deadline) -> None:
        self._change_set({"spec": {"suspend": True}}, deadline)
        # The claim's status follows the set's, and resume() must not find the Ready from before the pause.
        self.api.wait(self.api.get(self.path, deadline), lambda found: condition(found).get("status") != "True", deadline)

    def resume(self, deadline: Deadline) -> None:
        is_idle = "idle" in self.api.get(self.set_path, deadline)["spec"]
        self._change_set({"spec": {"suspend": False}, **(_wake_request() if is_idle else {})}, deadline)
        self.await_ready(self.api.get(self.path, deadline), deadline, has_state=True)

    def snapshot(self, name: str, is_random_name: bool, ttl: int | None, deadline: Deadline) -> Object:
        spec = {"source": {"kind": SET, "name": self.set_name}, "ttlSecondsAfterFinished": ttl}
        self.api.get(self.path, deadline)  # the snapshot of a deleted sandbox would wait for its source
        created = deadline.result(in_background(lambda: self.api.create("CocoonSnapshot", name, spec, is_random_name, {})))
        ended = self.api.wait(created, lambda found: found.get("status", {}).get("phase") in ("Ready", "Failed"), deadline)
        if ended["status"]["phase"] == "Failed":
            raise ConditionError(f"{deadline.what}: {describe(ended)}", condition(ended).get("reason", ""))
        return ended

    def prepare_fork(self, name: str, ttl: int, deadline: Deadline) -> tuple[Object, Object]:
        """Takes a snapshot of that name, and returns the spec and annotations of its fork."""
        template = self.snapshot(name, True, ttl, deadline)["status"].get("forkTemplate")
        if not template:
            raise Unsupported(f"{deadline.what}: the snapshot has no status.forkTemplate, so the fork would lack its "
                              "source's restrictions; that needs the operator and CRDs of 0.5.0 or later, and a spec "
                              "of less than 384 KiB")
        shutdown = lifecycle(SET, end_of(self.api.get(self.path, deadline)))
        return {**template["spec"], **shutdown}, template["metadata"].get("annotations", {})

    def history(self) -> object:
        """A value that changes when the guest loses state or is rolled back. If that is unknown, it equals no other."""
        try:
            status = self.api.get(self.set_path, Deadline("read the set", TIMEOUT)).get("status", {})
        except Error:
            return object()
        restore = status.get("restore", {})
        return ([loss for loss in status.get("stateLosses", []) if loss.get("podName") == self.pod_name],
                restore.get("phase") in ("Replacing", "Completed", "Failed") and (restore.get("snapshotName"), restore.get("requestID")))

    def diagnose(self, error: Error, what: str) -> str:
        """After a session could not be opened. Raises if waiting is useless, wakes an idle set, and describes the state."""
        # A node that has just started responds with 401 until it has the client CA. The next request tests our own credentials.
        if isinstance(error, ApiError) and error.status not in (401, *NO_POD, *TRANSIENT):
            raise error
        try:
            found = self.api.call("GET", self.path)
            if self.kind == CLAIM and "deletionTimestamp" not in found["metadata"]:
                found = self.api.call("GET", self.set_path)
            reason = found.get("status", {}).get("suspendReason")
            if "deletionTimestamp" in found["metadata"]:
                raise ApiError("deleted", 404)
            if found["spec"].get("suspend") or reason == "Expired":
                raise Paused(f"{what}: the sandbox " + ("has expired" if reason == "Expired" else "is paused; call resume()"))
            if condition(found, "Reconciling").get("reason") == "DiskFull":
                raise Paused(f"{what}: {describe(found)}")
            if reason == "Idle":
                self.api.call("PATCH", self.set_path, _wake_request())
            return f"{error}; {describe(found)}"
        except (ApiError, Disturbed) as second:
            if isinstance(second, ApiError) and second.status == 404:
                raise ApiError(f"{what}: the sandbox was deleted", 404) from None
            if isinstance(second, ApiError) and second.status == 401:
                raise
            return f"{error}; {second}"

    def await_retry(self, error: Error, deadline: Deadline) -> None:
        deadline.state = str(error)
        deadline.state = deadline.result(in_background(lambda: self.diagnose(error, deadline.what)))
        time.sleep(min(RETRY_SECONDS, deadline.step()))

    def _change_set(self, patch: Object, deadline: Deadline) -> None:
        written, suspend = self.api.patch(self.set_path, patch, deadline), patch["spec"]["suspend"]

        def is_done(found: Object) -> bool:
            status = found.get("status", {})
            if found["spec"].get("suspend", False) != suspend:
                raise Error(f"{deadline.what}: another client changed spec.suspend of CocoonSet {self.set_name}")
            if status.get("observedGeneration", 0) < written["metadata"]["generation"]:
                return False
            if "metadata" in patch and status.get("wakeRequest") != found["metadata"]["annotations"].get(WAKE_REQUEST):
                return False
            return bool(status["phase"] == "Suspended" if suspend else status["phase"] not in ("Suspending", "Suspended"))
        self.api.wait(written, is_done, deadline)


def _wake_request() -> Object:
    return {"metadata": {"annotations": {WAKE_REQUEST: random_name("python")}}}


def _set_readiness(found: Object) -> Object:
    """The condition Ready that a claim of this set would have."""
    agent, origin = found["spec"]["agent"], found.get("status", {}).get("fromSnapshot", {})
    if origin.get("phase") == "Failed":
        return {"reason": "TemplateFailed", "message": origin.get("message")}
    if condition(found, "Stalled") or condition(found, "Reconciling").get("reason") == "PodFailed":
        return {"reason": "GuestFailed", "message": describe(found)}
    # The variables that a fork has from a claim are not in its spec.
    has_variables = agent.get("env") or agent.get("envFrom") or condition(found, "EnvironmentDelivered")
    needs_variables = condition(found).get("status") == "True" and has_variables
    return condition(found, "EnvironmentDelivered" if needs_variables else "Ready")


def _has_guest(claim: Object) -> bool:
    return bool(claim.get("status", {}).get("podName")) and condition(claim).get("reason") != "SetDeleted"


def find(api: Api, name: str, deadline: Deadline) -> Objects:
    claim, alone = Objects(api, CLAIM, name), Objects(api, SET, name)

    def is_done(found: Object) -> bool:
        if not _has_guest(found) and (reason := condition(found).get("reason")) in ERROR_REASONS:
            raise ConditionError(f"{deadline.what}: {describe(found)}", reason)
        return _has_guest(found)
    try:
        return claim.bind(api.wait(deadline.result(in_background(lambda: api.call("GET", claim.path))), is_done, deadline))
    except ApiError as error:
        with contextlib.suppress(ApiError):
            if error.status == 404 and (found := api.get(alone.path, deadline))["metadata"].get("labels", {}).get(MANAGED_BY) == MANAGER:
                return alone.bind(found)
        raise


def find_all(api: Api) -> list[Objects]:
    claims = filter(_has_guest, api.call("GET", "cocoonclaims")["items"])
    sets = api.call("GET", f"cocoonsets?labelSelector={MANAGED_BY}%3D{MANAGER}")["items"]
    return [Objects(api, found["kind"], found["metadata"]["name"]).bind(found)
            for found in [*claims, *sets] if "deletionTimestamp" not in found["metadata"]]
