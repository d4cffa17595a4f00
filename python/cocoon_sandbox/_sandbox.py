"""A claim and its guest. Timeouts are in seconds; None is no limit."""
import concurrent.futures
import contextlib
import datetime
import logging
import os
import posixpath
from collections.abc import Mapping, Sequence
from secrets import token_hex

from kubernetes.client import ApiClient

from ._api import GROUP, REQUEST_SECONDS, Api, Object, checked_name, condition, describe
from ._command import Command, Input, Result, Sink, Source
from ._deadline import Deadline, in_background
from ._errors import ApiError, ConditionError, Error
from ._forward import forward
from ._session import Session

Path = str | os.PathLike[str]
TIMEOUT = 600
WAKE_REQUEST = f"{GROUP}/wake-request"
# As in cc_claim_reason_is_error(). Any other reason means "wait".
ERROR_REASONS = frozenset({
    "PoolNotFound", "InvalidClaim", "TemplateFailed", "GuestFailed", "SetDeleted", "UnsupportedGuest", "UnsupportedNode",
    "IdentityNotConfirmed", "InvalidClaimRecord", "Forbidden", "SourceNotFound", "TooLarge", "CommandFailed"})

# Arguments: path, draft, size, mode. A broken connection looks like the end of the input, so the size is checked.
WRITE = """[ -f "$1" ] || [ ! -e "$1" ] || { echo "not a regular file" >&2; exit 1; }
mode=${4:-$(stat -L -c %a "$1" 2>/dev/null || echo 644)}
mkdir -p "${2%/*}/" && umask 077 && cat >"$2" && [ "$(wc -c <"$2")" -eq "$3" ] &&
    chmod "$mode" "$2" && mv -f "$2" "$1" || { rm -f "$2"; exit 1; }"""
log = logging.getLogger(__package__)


def _operand(path: Path) -> str:
    """Begins with / or ./, so that no program takes it for an option or for standard input."""
    return posixpath.join(".", os.fspath(path))


def _random_name(prefix: str) -> str:
    return f"{prefix[:50].rstrip('.')}-{token_hex(6)}"


class Sandbox:
    """From claim() or attach(). The end of a `with` block deletes it. Threads may share it.

    `name` is that of the CocoonClaim, `set_name` and `pod_name` those of its CocoonSet and main pod."""

    def __init__(self, api: Api, name: str) -> None:
        self._api, self._path = api, f"cocoonclaims/{checked_name(name)}"
        self.name, self.namespace = name, api.namespace
        self.set_name = self.pod_name = ""

    def __repr__(self) -> str:
        return f"<Sandbox {self.namespace}/{self.name}>"

    def __enter__(self) -> "Sandbox":
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if error is None:
            self.delete()
        else:
            self._delete_after_error()

    def run(self, command: Sequence[Path], *, stdin: Input = b"", cwd: Path = ".", timeout: float | None = TIMEOUT,
            check: bool = False, limit: int = 16 << 20, on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> Result:
        """Runs a program as root, with the claim's variables. No shell interprets the arguments.

        Each stream is kept up to `limit` bytes, or else passed to its callback as it arrives. A timeout, too much output or
        any other exception kills the command and its children. With `check`, an exit code other than 0 is a CommandError."""
        if isinstance(command, (str, bytes)):
            raise TypeError('command must be a list of arguments; for a shell, use ["sh", "-c", script]')
        words = [os.fspath(word) for word in command]
        if not words or words[0][:1] in ("", "-"):
            raise ValueError("command must begin with the name of a program")
        return Command(self._api, self.pod_name, self._deadline(f"run {words[0]!r}", timeout), limit, on_stdout, on_stderr).run(
            words, Source(stdin), cwd=_operand(cwd), check=check)

    def read(self, path: Path, *, limit: int = 256 << 20, timeout: float | None = TIMEOUT) -> bytes:
        """The whole file. One of more than `limit` bytes raises OutputTooLarge."""
        path = _operand(path)
        return Command(self._api, self.pod_name, self._deadline(f"read {path!r}", timeout), limit).run(["cat", path], Source(b"")).stdout

    def write(self, path: Path, data: Input, *, mode: int | None = None, timeout: float | None = TIMEOUT) -> None:
        """Replaces the file atomically, and creates its directories. The new file belongs to root; its mode defaults to
        that of the old one, or 0o644. A symbolic link is replaced, not followed."""
        path, source = _operand(path), Source(data)
        directory, name = posixpath.split(path)
        if name in ("", ".", ".."):
            raise ValueError(f"{path!r} does not name a file")
        if mode is not None and not 0 <= mode <= 0o7777:
            raise ValueError(f"mode must be from 0 to 0o7777, not {mode:#o}")
        draft = posixpath.join(directory, _random_name(".cocoon-write"))
        Command(self._api, self.pod_name, self._deadline(f"write {path!r}", timeout)).run(
            ["sh", "-c", WRITE, "sh", path, draft, str(source.left), "" if mode is None else f"{mode:o}"], source, draft=draft)

    def forward(self, port: int, *, local_port: int = 0) -> contextlib.AbstractContextManager[int]:
        """For a `with` block: a port on 127.0.0.1 that leads to `port` at the guest's address. A connection that fails
        is reset, and the cause is logged."""
        if not 0 < port < 65536:
            raise ValueError(f"port must be from 1 to 65535, not {port}")
        return forward(lambda: Session(self._api, self.pod_name, "portforward", [("ports", str(port))],
                                       self._deadline(f"forward port {port}", TIMEOUT)), local_port)

    def pause(self, *, timeout: float | None = TIMEOUT) -> None:
        """Returns when the guest's memory and disk are in the registry. A timeout does not undo the request."""
        deadline = self._deadline("pause", timeout)
        self._change_set({"spec": {"suspend": True}}, deadline)
        # The claim's status follows the set's, and resume() must not find the Ready from before the pause.
        self._api.wait(self._call("GET", self._path, deadline), lambda found: condition(found).get("status") != "True", deadline)

    def resume(self, *, timeout: float | None = TIMEOUT) -> None:
        """Returns when the claim is Ready again. Also resumes a set that is suspended for idleness."""
        deadline = self._deadline("resume", timeout)
        patch: Object = {"spec": {"suspend": False}}
        if "idle" in self._call("GET", f"cocoonsets/{self.set_name}", deadline)["spec"]:
            patch["metadata"] = {"annotations": {WAKE_REQUEST: _random_name("python")}}
        self._change_set(patch, deadline)
        self._await_claim(self._call("GET", self._path, deadline), deadline)

    def snapshot(self, name: str | None = None, *, ttl: int | None = None, timeout: float | None = TIMEOUT) -> str:
        """Returns the name of a new CocoonSnapshot once it is ready. It outlives the sandbox, and expires after `ttl` seconds."""
        chosen = _random_name(self.name) if name is None else checked_name(name)
        deadline = self._deadline(f"take snapshot {chosen}", timeout)
        spec = {"source": {"kind": "CocoonSet", "name": self.set_name}, "ttlSecondsAfterFinished": ttl}
        self._call("GET", self._path, deadline)  # the snapshot of a deleted sandbox would wait for its source
        created = deadline.result(in_background(lambda: self._api.create("CocoonSnapshot", chosen, spec, name is None)))
        ended = self._api.wait(created, lambda found: found.get("status", {}).get("phase") in ("Ready", "Failed"), deadline)
        if ended["status"]["phase"] == "Failed":
            raise ConditionError(f"{deadline.what}: {describe(ended)}", condition(ended).get("reason", ""))
        return chosen

    def delete(self) -> None:
        """Deletes the claim, if it still exists. The cluster then deletes the guest, also a paused one."""
        try:
            self._api.call("DELETE", self._path)
        except ApiError as error:
            if error.status != 404:
                raise

    def _delete_after_error(self) -> None:
        try:
            self.delete()
        except Error as error:
            log.warning("%s; if the claim exists, run: kubectl delete -n %s %s", error, self.namespace, self._path)

    def _deadline(self, operation: str, seconds: float | None) -> Deadline:
        return Deadline(f"sandbox {self.namespace}/{self.name}: {operation}", seconds)

    def _call(self, method: str, path: str, deadline: Deadline) -> Object:
        return deadline.result(in_background(lambda: self._api.call(method, path)))

    def _change_set(self, patch: Object, deadline: Deadline) -> None:
        # Not abandoned at the deadline, because a late retry could undo the caller's next change.
        written, suspend = self._api.call("PATCH", f"cocoonsets/{self.set_name}", patch), patch["spec"]["suspend"]

        def is_done(found: Object) -> bool:
            status = found.get("status", {})
            if found["spec"].get("suspend", False) != suspend:
                raise Error(f"{deadline.what}: another client changed spec.suspend of CocoonSet {self.set_name}")
            if status.get("observedGeneration", 0) < written["metadata"]["generation"]:
                return False
            if "metadata" in patch and status.get("wakeRequest") != found["metadata"]["annotations"].get(WAKE_REQUEST):
                return False
            return bool(status["phase"] == "Suspended" if suspend else status["phase"] not in ("Suspending", "Suspended"))
        self._api.wait(written, is_done, deadline)

    def _await_claim(self, first: Object, deadline: Deadline, needs_ready: bool = True) -> None:
        def is_done(found: Object) -> bool:
            ready = condition(found)
            if not needs_ready and found.get("status", {}).get("podName") and ready.get("reason") != "SetDeleted":
                return True
            if ready.get("reason") in ERROR_REASONS:
                raise ConditionError(f"{deadline.what}: {describe(found)}", ready["reason"])
            return ready.get("status") == "True"
        status = self._api.wait(first, is_done, deadline)["status"]
        self.set_name, self.pod_name = checked_name(status["setName"]), status["podName"]


def _undo(creating: concurrent.futures.Future[Object], box: Sandbox) -> None:
    # The deletion must not overtake the creation.
    if concurrent.futures.wait([creating], REQUEST_SECONDS).not_done:
        creating.add_done_callback(lambda _: box._delete_after_error())
    elif isinstance(error := creating.exception(), ApiError) and error.status < 500:
        # Refused, so there is no claim to warn of, unless an earlier attempt lost its response.
        with contextlib.suppress(Error):
            box.delete()
        return
    box._delete_after_error()


def claim(pool: str, *, env: Mapping[str, str] | None = None, secrets: Sequence[str] = (), config_maps: Sequence[str] = (),
          pod_labels: Mapping[str, str] | None = None, shutdown_time: datetime.datetime | None = None,
          timeout: float | None = TIMEOUT, namespace: str | None = None, api_client: ApiClient | None = None) -> Sandbox:
    """Takes a guest from a CocoonPool, and returns when it is Ready. After an error or interrupt, the claim is deleted.

    The keys of `config_maps`, `secrets` and `env` become its variables; the last wins. The cluster deletes the sandbox at
    `shutdown_time`. Without `api_client`, cluster and namespace come from the kubeconfig, or else from the pod."""
    if isinstance(secrets, str) or isinstance(config_maps, str):
        raise TypeError("secrets and config_maps must be lists of names")
    spec: Object = {
        "poolRef": {"name": checked_name(pool)},
        "env": [{"name": name, "value": value} for name, value in (env or {}).items()],
        "envFrom": [{"configMapRef": {"name": name}} for name in config_maps] + [{"secretRef": {"name": name}} for name in secrets],
        "podLabels": dict(pod_labels or {})}
    if shutdown_time is not None:
        if shutdown_time.utcoffset() is None:
            raise ValueError("shutdown_time must have a time zone")
        spec["lifecycle"] = {"shutdownTime": shutdown_time.isoformat(timespec="seconds")}
    api = Api(api_client, namespace)
    box = Sandbox(api, _random_name(pool))
    deadline = box._deadline(f"claim from pool {pool}", timeout)
    creating = in_background(lambda: api.create("CocoonClaim", box.name, {k: v for k, v in spec.items() if v}, True))
    try:
        box._await_claim(deadline.result(creating), deadline)
        return box
    except BaseException:
        _undo(creating, box)
        raise


def attach(name: str, *, timeout: float | None = TIMEOUT, namespace: str | None = None, api_client: ApiClient | None = None) -> Sandbox:
    """The sandbox of an existing claim, which need not be Ready: resume() waits for that. An error deletes nothing."""
    box = Sandbox(Api(api_client, namespace), name)
    deadline = box._deadline("attach", timeout)
    box._await_claim(box._call("GET", box._path, deadline), deadline, needs_ready=False)
    return box
