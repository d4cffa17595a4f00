"""A sandbox in the API server: a CocoonClaim with its CocoonSet, or a CocoonSet alone. Everything here blocks."""
import concurrent.futures
import contextlib
import logging
import math
import threading
import time
from collections.abc import Callable, Iterator
from secrets import token_hex

from . import _cluster_check, _names
from ._api import GROUP, REQUEST_SECONDS, TRANSIENT, Api, Object, condition, describe, disturbance, wait_of
from ._deadline import Deadline, DefaultTimeout, in_background
from ._errors import ApiError, ConditionError, Disturbed, Error, FieldValueError, Paused, SandboxGone
from ._labels import MANAGED_BY, MANAGER, for_forks
from ._notices import ORDINARY, PROGRESS_SECONDS, TRANSFER, Wait, has_terminal
from ._specs import COPY_WARNING, CREATED_BY, FOR_FORK, maker, names_credentials
from ._summary import Summary, summary_of
from ._values import Duration, object_name

CLAIM, SET, POOL = "CocoonClaim", "CocoonSet", "CocoonPool"
TIMEOUT = DefaultTimeout(600)
STAGE_SECONDS = 3600  # a node prepares an image for this long, and some stages have no figures
RETRY_SECONDS = 0.5
FRESH_SECONDS = 1  # no guest starts in so short a time after the deletion of its namesake
WAKE_REQUEST = f"{GROUP}/wake-request"
# The API server's responses to an exec into a pod that is missing or not scheduled.
NO_POD = (400, 404)
LIFECYCLE = "vm.cocoonstack.io/lifecycle-"
log = logging.getLogger(__package__)


def random_name(prefix: str) -> str:
    return f"{prefix[:50].rstrip('.')}-{token_hex(6)}"


class Objects:
    """`kind` and `name` are those of the object whose deletion ends the sandbox. Names can be used again, so once its
    `uid` and `set_uid` are known, no request reads or changes an object with another UID."""
    summary: Summary  # as of the last read of that object

    def __init__(self, api: Api, kind: str, name: str) -> None:
        self.api, self.kind, self.name, self.path = api, kind, name, f"{kind.lower()}s/{object_name('sandbox', name)}"
        self.uid = self.set_name = self.set_uid = ""
        self.pod_name = f"{name}-0" if kind == SET else ""
        self._is_deleted, self._token, self._seen = False, token_hex(16), -math.inf
        self._sent: Object = {}  # the spec of begin_create()

    def check_has_guest(self) -> None:
        if not self.set_name:
            raise ConditionError(f"sandbox {self.api.namespace}/{self.name}: the claim had no guest when it was listed; "
                                 f"attach('claim/{self.name}') waits for one, and delete() deletes the claim", "NoGuest")

    @property
    def set_path(self) -> str:
        self.check_has_guest()
        return f"cocoonsets/{self.set_name}"

    @property
    def silence(self) -> Wait:
        return Wait("Silence", "no response from the guest; it may be resuming, or its host may be down: "
                               f"see `kubectl describe -n {self.api.namespace} pod {self.pod_name}`")

    def deadline(self, operation: str, timeout: Duration | None) -> Deadline:
        return Deadline(f"sandbox {self.api.namespace}/{self.name}: {operation}", timeout)

    def gone(self, what: str, reason: str = "Deleted") -> SandboxGone:
        subject = "the sandbox" if f"/{self.name}:" in what else f"sandbox {self.name}"
        return SandboxGone(f"{what}: {subject} was deleted or has reached its time limit, and its files are gone; "
                           "claim or create a new one", reason)

    def check_not_deleted(self, what: str) -> None:
        """The guest outlives delete() by a moment, during which it would still run commands."""
        if self._is_deleted:
            raise self.gone(what)

    def bind(self, found: Object) -> "Objects":
        self.uid, self._seen = found["metadata"]["uid"], time.monotonic()
        if self.kind == SET:
            self.set_name, self.set_uid = self.name, self.uid
        elif _has_guest(found):
            status = found["status"]
            self.set_name, self.set_uid = object_name("set", status["setName"]), status["setUID"]
            self.pod_name = status["podName"]
        self.summary = summary_of(found)
        return self

    def _existing(self, request: Callable[[], Object], what: str) -> Object:
        """The claim or set that `request` returns, unless the sandbox is gone."""
        self.check_not_deleted(what)
        try:
            found = request()
        except ApiError as error:
            if error.status == 404:
                raise self.gone(what) from None
            raise
        known = self.uid if found["kind"] == self.kind else self.set_uid
        if "deletionTimestamp" in found["metadata"] or known not in ("", found["metadata"]["uid"]):
            self._seen = -math.inf
            raise self.gone(what)
        if condition(found).get("reason") == "SetDeleted":
            raise self.gone(what, "SetDeleted")
        if found["kind"] == self.kind:
            self.summary, self._seen = summary_of(found), time.monotonic()
        return found

    def confirm(self, deadline: Deadline, may_trust_last_read: bool = False) -> None:
        """Raises SandboxGone unless the sandbox still exists, so that `pod_name` is still the name of its pod."""
        if not may_trust_last_read or time.monotonic() > self._seen + FRESH_SECONDS:
            self._existing(lambda: deadline.result(in_background(lambda: self.api.call("GET", self.path))), deadline.what)
        self.check_has_guest()

    def _only_for_own(self, body: Object, path: str) -> Object:
        """The API server refuses a patch that would change the UID."""
        uid = self.uid if path == self.path else self.set_uid
        return {**body, "metadata": {"uid": uid, **body.get("metadata", {})}} if uid else body

    def _check_claim(self, path: str, deadline: Deadline) -> None:
        """Before a request for `path`. A claim's set outlives it until the garbage collector comes."""
        if path not in ("", self.path):
            self.read(deadline)

    def read(self, deadline: Deadline, path: str = "") -> Object:
        self._check_claim(path, deadline)
        return self._existing(lambda: self.api.get(path or self.path, deadline), deadline.what)

    def patch(self, body: Object, deadline: Deadline, path: str = "") -> Object:
        self._check_claim(path, deadline)
        path = path or self.path
        try:
            return self._existing(lambda: self.api.patch(path, self._only_for_own(body, path), deadline), deadline.what)
        except ApiError as error:
            if error.status in (409, 422):
                self.read(deadline, path)
            raise

    def wait(self, first: Object, is_done: Callable[[Object], bool], deadline: Deadline) -> Object:
        """For the claim or set."""
        def check(found: Object) -> bool:
            self.pod_name = self.pod_name or found.get("status", {}).get("podName", "")
            return is_done(self._existing(lambda: found, deadline.what))
        with self._showing_progress(deadline):
            if found := self.api.wait(first, check, deadline):
                return found
        raise self.gone(deadline.what)

    @contextlib.contextmanager
    def _showing_progress(self, deadline: Deadline) -> Iterator[None]:
        """A node reports the progress of an image or snapshot on the pod. A terminal shows that, and a download renews
        the default timeout: a call that timed out would delete its sandbox, and the next would start from nothing."""
        if not (has_terminal() or deadline.is_default):
            yield
            return
        ended, latest = threading.Event(), list[Wait | None]([None])
        interval = PROGRESS_SECONDS / 2 if has_terminal() else max(deadline.left() / 20, PROGRESS_SECONDS / 2)

        def poll() -> None:
            reported, reported_at = None, 0.0
            while not ended.wait(interval):
                with contextlib.suppress(Error, ValueError):
                    pod = self.api.call("GET", f"pods/{object_name('pod', self.pod_name)}")
                    latest[0] = progress = _progress_of(pod)
                    if progress and pod["metadata"]["annotations"].get(LIFECYCLE + "state") == "creating":
                        if progress != reported:
                            reported, reported_at = progress, time.monotonic()
                        if time.monotonic() < reported_at + STAGE_SECONDS:
                            deadline.renew()
        in_background(poll)
        try:
            with deadline.notices.about(lambda: latest[0]):
                yield
        finally:
            ended.set()

    def await_free_name(self, deadline: Deadline) -> None:
        """For a name that a user has chosen, before begin_create(). Raises NameTaken."""
        self.check_only_holder(deadline)
        _names.await_free(self.api, self.kind, self.name, deadline)

    def check_only_holder(self, deadline: Deadline) -> None:
        """Raises NameTaken if a sandbox of the other kind has this name. If two clients create a claim and a set at the
        same time, and each calls this afterwards, at least one of them finds the other's object."""
        _names.check_free(self.api, CLAIM if self.kind == SET else SET, self.name, deadline)

    def begin_create(self, spec: Object, annotations: Object | None, labels: Object | None = None) -> concurrent.futures.Future[Object]:
        metadata = {"labels": {**(labels or {}), **({MANAGED_BY: MANAGER} if self.kind == SET else {})},
                    "annotations": {CREATED_BY: maker(), **for_forks(labels or {}), **(annotations or {})}}

        def create() -> Object:
            what = f"create {self.kind} {self.name} in namespace {self.api.namespace}"
            try:
                created = self.api.create(self.kind, self.name, spec, self._token, metadata)
            except ApiError as error:
                if "copyOf" in spec and "spec.agent" in error._fields:  # only an older schema demands it
                    raise _cluster_check.cannot_copy(what) from None
                raise
            self.uid, self._sent = created["metadata"]["uid"], spec
            _cluster_check.check(what, spec, created)
            return created
        return in_background(create)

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

    def delete(self, path: str, uid: str = "") -> None:
        """The sandbox's own object is deleted only if it has its UID, or else the token of begin_create()."""
        if path != self.path:
            self.api.delete(path, uid)
            return
        if self.uid:
            self.api.delete(path, self.uid)
        else:
            self.api.undo_create(path, self._token)
        self._is_deleted = True

    def discard(self, path: str, uid: str = "") -> None:
        try:
            self.delete(path, uid)
        except Error as error:
            log.warning("%s; if it exists, run: kubectl delete -n %s %s", error, self.api.namespace, path)

    def await_ready(self, first: Object, deadline: Deadline, has_state: bool = False,
                    check: Callable[[Object], None] | None = None) -> None:
        """has_state: the guest comes from a snapshot. The node retries that after a failure, so the caller waits.
        `check` gets each version, and may raise."""
        def is_done(found: Object) -> bool:
            if check:
                check(found)
            ready = _set_readiness(found) if self.kind == SET else condition(found)
            if is_new:
                _cluster_check.check(deadline.what, self._sent, found)
            if (failed := _failure_of(found)) and not (has_state and failed["reason"] == "GuestFailed"):
                text = f"{deadline.what}: {failed['reason']}: {failed['message']}"
                raise FieldValueError(text, 422) if failed["reason"] == "InvalidCopy" else ConditionError(text, failed["reason"])
            if is_new:
                return ready.get("status") == "True" and _has_credentials(found)
            if not _is_usable(ready) and (self.kind == SET or ready.get("reason") == "Suspended"):
                # A claim's status may be older than a resume, so only the set shows whether waiting is useless.
                _check_not_paused(found if self.kind == SET else self.read(deadline, self.set_path), deadline)
            # A revoked key must not keep the owner from the guest's state.
            return _is_usable(ready) and condition(found, "CredentialsReady").get("reason") != "Pending"
        is_new = not self.set_uid
        found = self.wait(first, is_done, deadline)
        if (credentials := condition(found, "CredentialsReady") or condition(found)).get("status") != "True":
            log.warning("%s: the sandbox runs without its credentials: %s", deadline.what, credentials.get("message"))
        if is_new and (warning := found["metadata"].get("annotations", {}).get(COPY_WARNING)):
            log.warning("%s: %s", deadline.what, warning)
        self.bind(found)

    def pause(self, deadline: Deadline, awaits_upload: bool = True) -> None:
        with deadline.requesting("The sandbox is still being paused; resume() undoes that"):
            written = self.patch({"spec": {"suspend": True}}, deadline, self.set_path)
        self.await_change(written, deadline, awaits_upload=awaits_upload)
        # The claim's status follows the set's, and resume() must not find the Ready from before the pause.
        self.wait(self.read(deadline), lambda found: not _is_usable(condition(found)), deadline)

    def resume(self, deadline: Deadline, outcome: str = "The sandbox is still being resumed; pause() undoes that") -> None:
        is_idle = "idle" in self.read(deadline, self.set_path)["spec"]
        with deadline.requesting(outcome):
            written = self.patch({"spec": {"suspend": False}, **(wake_request() if is_idle else {})}, deadline, self.set_path)
        self.await_change(written, deadline, is_woken=is_idle)
        self.await_ready(self.read(deadline), deadline, has_state=True)

    def snapshot(self, name: str, is_random_name: bool, ttl: int | None, deadline: Deadline,
                 annotations: Object | None = None, labels: Object | None = None, may_be_local: bool = False,
                 outcome: str = "") -> Object:
        """A name that is not random may be taken, or be that of a snapshot that is still being deleted.
        may_be_local: a capture that is only on the guest's host is enough.
        outcome: as for Deadline.requesting(), from a caller that keeps an unfinished snapshot."""
        def is_done(found: Object) -> bool:
            if condition(found).get("reason") in ("SourceNotFound", "SourceNotReady", "SourceGone"):
                self.read(deadline)
            status = found.get("status", {})
            return status.get("phase") == "Ready" or _has_failed(found) or (may_be_local and "localCapture" in status)

        spec = {"source": {"kind": SET, "name": self.set_name}, "ttlSecondsAfterFinished": ttl,
                **({"allowLocalCapture": True} if may_be_local else {})}
        metadata = {"annotations": annotations or {}, "labels": labels or {}}
        if not is_random_name:
            _names.await_free(self.api, "CocoonSnapshot", name, deadline)
        self.read(deadline)  # the snapshot of a deleted sandbox would wait for its source
        self.check_has_guest()
        with deadline.requesting(outcome) if outcome else contextlib.nullcontext():
            created = deadline.result(in_background(
                lambda: self.api.create("CocoonSnapshot", name, spec, token_hex(16), metadata)))
        try:
            self.read(deadline)
            with self._showing_progress(deadline):
                ended = self.api.wait(created, is_done, deadline)
        except SandboxGone:
            # It has no capture of this sandbox, and would take one of the next sandbox of that name.
            self.discard(f"cocoonsnapshots/{name}", created["metadata"]["uid"])
            raise
        if not ended:
            raise ConditionError(f"{deadline.what}: CocoonSnapshot {name} was deleted", "Deleted")
        if _has_failed(ended):
            raise ConditionError(f"{deadline.what}: {describe(ended)}", condition(ended).get("reason", ""))
        return ended

    def prepare_fork(self, name: str, ttl: int, deadline: Deadline, labels: Object | None = None) -> Object:
        """Returns a new snapshot of that name, whose copies inherit this sandbox's time limit and labels."""
        return self.snapshot(name, True, ttl, deadline, {FOR_FORK: "true"}, labels, may_be_local=True)

    def history(self) -> object:
        """A value that changes when the guest loses state or is rolled back. If that is unknown, it equals no other."""
        try:
            deadline = Deadline("read the set", TIMEOUT, is_announced=False)
            # A rebooted guest responds before its loss is in the status.
            found = self.api.wait(self.read(deadline, self.set_path),
                                  lambda version: version.get("status", {}).get("reboot", {}).get("reason") != "Booting", deadline)
        except Error:
            return object()
        if not found:
            return object()
        status = found.get("status", {})
        restore = status.get("restore", {})
        return ([loss for loss in status.get("stateLosses", []) if loss.get("podName") == self.pod_name],
                restore.get("phase") in ("Replacing", "Completed", "Failed") and (restore.get("snapshotName"), restore.get("requestID")))

    def diagnose(self, error: Error, what: str) -> Disturbed:
        """After a session could not be opened. Raises if waiting is useless, wakes an idle set, and describes the state."""
        # A node that has just started responds with 401 until it has the client CA. The next request tests our own credentials.
        if isinstance(error, ApiError) and error.status not in (401, *NO_POD, *TRANSIENT):
            raise error
        try:
            found = self._existing(lambda: self.api.call("GET", self.path), what)
            if self.kind == CLAIM:
                found = self._existing(lambda: self.api.call("GET", self.set_path), what)
            reason = found.get("status", {}).get("suspendReason")
            if found["spec"].get("suspend") or reason == "Expired":
                state = "has expired; call extend()" if reason == "Expired" else "is paused; call resume()"
                raise Paused(f"{what}: the sandbox {state}")
            if condition(found, "Reconciling").get("reason") == "DiskFull":
                raise Paused(f"{what}: {describe(found)}")
            if reason == "Idle":
                self.api.call("PATCH", self.set_path, self._only_for_own(wake_request(), self.set_path))
            cause = wait_of(found)
            # A guest that is resuming or moving is expected to be unreachable, but one that is Ready is not.
            is_ordinary = cause.patience == ORDINARY and condition(found).get("status") != "True"
        except (ApiError, Disturbed) as second:
            if isinstance(second, ApiError) and second.status in (401, 404):
                raise
            cause, is_ordinary = disturbance(second), False
        described = Disturbed(f"{error}; {cause.text}")
        described.reason, described.is_ordinary = cause.reason, is_ordinary
        return described

    def await_retry(self, error: Error, deadline: Deadline) -> None:
        """Inside deadline.waiting()."""
        deadline.state = disturbance(deadline.result(in_background(lambda: self.diagnose(error, deadline.what))))
        time.sleep(min(RETRY_SECONDS, deadline.step()))

    def await_change(self, written: Object, deadline: Deadline, is_woken: bool = False, awaits_upload: bool = True) -> Object:
        """Until the set's status reflects spec.suspend of the version `written`, and with `is_woken` its wake request."""
        suspend = written["spec"].get("suspend", False)

        def is_done(found: Object) -> bool:
            status = found.get("status", {})
            if found["spec"].get("suspend", False) != suspend:
                raise Error(f"{deadline.what}: another client changed spec.suspend of CocoonSet {self.set_name}")
            if status.get("observedGeneration", 0) < written["metadata"]["generation"]:
                return False
            if is_woken and status.get("wakeRequest") != found["metadata"]["annotations"].get(WAKE_REQUEST):
                return False
            if suspend and awaits_upload:
                return bool(status["phase"] == "Suspended")
            return bool(suspend == (status["phase"] in ("Suspending", "Suspended")))
        return self.wait(written, is_done, deadline)


def _progress_of(pod: Object) -> Wait | None:
    annotations = pod["metadata"].get("annotations", {})
    if annotations.get(LIFECYCLE + "reason", "").partition(" ")[0] != "Progressing":
        return None
    text = annotations.get(LIFECYCLE + "state-message", "")
    return Wait("Progressing", text.removeprefix("in progress: "), TRANSFER)


def wake_request() -> Object:
    return {"metadata": {"annotations": {WAKE_REQUEST: random_name("python")}}}


def _failure_of(found: Object) -> Object:
    """The condition by which the operator says that waiting for a claim, set or snapshot is useless, or {}."""
    failed, generation = condition(found, "Failed"), found["metadata"].get("generation")
    return failed if failed.get("status") == "True" and failed.get("observedGeneration", generation) == generation else {}


def _has_failed(snapshot: Object) -> bool:
    """An operator of 0.8.0 writes only the phase."""
    return bool(_failure_of(snapshot)) or snapshot.get("status", {}).get("phase") == "Failed"


def _set_readiness(found: Object) -> Object:
    """The condition Ready that a claim of this set would have."""
    agent, delivered = found["spec"].get("agent", {}), condition(found, "EnvironmentDelivered")
    # The variables that a fork has from a claim are not in its spec.
    has_variables = agent.get("env") or agent.get("envFrom") or delivered
    needs_variables = condition(found).get("status") == "True" and has_variables
    return condition(found, "EnvironmentDelivered" if needs_variables else "Ready")


def _check_not_paused(found_set: Object, deadline: Deadline) -> None:
    """For a call that waits until the guest is Ready."""
    if found_set["spec"].get("suspend"):
        raise Paused(f"{deadline.what}: another client changed spec.suspend before the guest was ready; call resume()")
    status = found_set.get("status", {})
    if status.get("suspendReason") == "Expired" and status.get("observedGeneration") == found_set["metadata"]["generation"]:
        raise Paused(f"{deadline.what}: the sandbox has expired before the guest was ready; call extend()")


def _is_usable(ready: Object) -> bool:
    return ready.get("status") == "True" or ready.get("reason") == "CredentialsNotReady"


def _has_credentials(found: Object) -> bool:
    """Whether those that a claim or set names are in force."""
    return bool(not names_credentials(found["spec"]) or found["status"].get("credentialsReplaced")
                or condition(found, "CredentialsReady").get("status") == "True")


def _has_guest(claim: Object) -> bool:
    return bool(claim.get("status", {}).get("podName")) and condition(claim).get("reason") != "SetDeleted"


def _owner(found_set: Object) -> Object:
    """The reference to the claim or pool that controls a set. Any other set is a sandbox, as in `kubectl cocoon list`."""
    return next((owner for owner in found_set["metadata"].get("ownerReferences", [])
                 if owner.get("controller") and owner["kind"] in (CLAIM, POOL)), {})


def _look_up(objects: Objects, deadline: Deadline, absent: tuple[int, ...]) -> Object | None:
    """`absent` has the HTTP statuses that mean None."""
    try:
        return deadline.result(in_background(lambda: objects.api.call("GET", objects.path)))
    except ApiError as error:
        if error.status not in absent:
            raise
        return None


def kind_in(name: str) -> str | None:
    """The kind that a valid argument of attach() begins with."""
    prefix, slash, _ = name.lower().partition("/")
    return None if not slash else SET if prefix.startswith(("cocoonset", "cs")) else CLAIM


def find(api: Api, name: str, kind: str | None, deadline: Deadline) -> Objects:
    """Without `kind`, a set comes before a claim of the same name, as in the plugin."""
    claim, alone, hint = Objects(api, CLAIM, name), Objects(api, SET, name), ""

    def is_done(found: Object) -> bool:
        if not _has_guest(found) and (failed := _failure_of(found)):
            raise ConditionError(f"{deadline.what}: {describe(found)}", failed["reason"])
        return _has_guest(found)
    # A user of claims need not have the right to read sets.
    found = None if kind == CLAIM else _look_up(alone, deadline, (404,) if kind else (403, 404))
    if found and "deletionTimestamp" not in found["metadata"]:
        if not (owner := _owner(found)):
            return alone.bind(found)
        hint = (f"; that is the CocoonSet of sandbox {owner['name']}, so attach to that name" if owner["kind"] == CLAIM
                else f"; that CocoonSet is an unclaimed guest of a pool, so use claim({owner['name']!r})")
    if kind != SET and (found := _look_up(claim, deadline, (404,))):
        return claim.bind(claim.wait(found, is_done, deadline))
    raise SandboxGone(f"{deadline.what}: not found{hint}; sandboxes() lists those that exist in this namespace")


def find_all(api: Api, query: str) -> list[Objects]:
    """`query` is from _labels.query(). If it selects by labels, the claims without a guest are included."""
    claims = [found for found in api.call("GET", f"cocoonclaims{query}")["items"] if query or _has_guest(found)]
    sets = [found for found in api.call("GET", f"cocoonsets{query}")["items"] if not _owner(found)]
    return [Objects(api, found["kind"], found["metadata"]["name"]).bind(found)
            for found in [*claims, *sets] if "deletionTimestamp" not in found["metadata"]]
