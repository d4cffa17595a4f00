"""One command in an exec of its own, for guests without the command service. Everything here blocks.
The scripts are constants: the caller's text reaches them only as arguments."""
import contextlib
import logging
import re
import secrets
from collections.abc import Callable, Sequence

from ._deadline import STOP_SECONDS, Deadline
from ._errors import ApiError, Disturbed, Error, SandboxGone, excerpt
from ._objects import Objects
from ._session import STATUS, Session, exec_session, exit_code_of
from ._streams import MESSAGE_BYTES_MAX, STDERR, STDOUT, Source

CANCEL_SECONDS = 0.2  # until the end of a cancelled deadline is noticed

# Arguments: id, directory, bytes of input, command. The command starts only after the client has acknowledged the pid, so
# the client can always stop it. `head` ends the input, which the protocol cannot. The shell's own "Killed" is dropped.
START = """echo $$; read -r _ || exit
export COCOON_RUN_ID="$1"
cd "$2" || exit 126
exec 3>&2 2>/dev/null
{ [ "$3" = 0 ] || head -c "$3" 2>&3; } | { shift 3; exec "$@" 2>&3 3>&-; }"""

# Arguments: id, pid, a file to remove. A process that has left the process group is found by its environment.
STOP = """exec 2>/dev/null
kill -KILL "-$2" "$2"
while found=$(grep -l "COCOON_RUN_ID=$1" /proc/[0-9]*/environ); [ -n "$found" ]; do
    for pid in $found; do pid=${pid#/proc/}; kill -KILL "-${pid%/*}" "${pid%/*}"; done
done
[ -z "$3" ] || rm -f "$3" """

# Arguments: path, draft, size, mode. A broken connection looks like the end of the input, so the size is checked.
# A mount point cannot be replaced, and is written in place.
WRITE = """[ -f "$1" ] || [ ! -e "$1" ] || { echo "not a regular file" >&2; exit 1; }
mode=${4:-$(stat -L -c %a "$1" 2>/dev/null || echo 644)}
mkdir -p "${2%/*}/" && umask 077 && cat >"$2" && [ "$(wc -c <"$2")" -eq "$3" ] &&
    { [ ! -e "$1" ] || chown "$(stat -L -c %u:%g "$1")" "$2" || [ -O "$1" ] || [ "$(stat -L -c %u "$1")" = 0 ]; } &&
    chmod "$mode" "$2" && { mv -f "$2" "$1" || { [ ! -L "$1" ] && chmod "$mode" "$1" && cat "$2" >"$1" && rm "$2"; }; } ||
    { rm -f "$2"; exit 1; }"""
log = logging.getLogger(__package__)


class Command:
    """Runs once. `sink` gets the stream and data of each chunk of output."""

    def __init__(self, objects: Objects, deadline: Deadline, sink: Callable[[tuple[int, bytes]], object]) -> None:
        self._objects, self._deadline, self._sink = objects, deadline, sink
        self._id, self._pid, self._is_killer = secrets.token_hex(16), "", False
        self._starting = contextlib.ExitStack()  # closed once the guest has responded

    def run(self, words: Sequence[str], source: Source, cwd: str = ".", draft: str = "") -> int:
        """After any error or interrupt, the command is killed and the guest's file `draft` is removed."""
        words = ["sh", "-c", START, "sh", self._id, cwd, str(source.size), *words]
        self._objects.check_not_deleted(self._deadline.what)
        with self._starting:
            self._starting.enter_context(self._deadline.waiting(self._objects.silence))
            while True:
                try:
                    return self._attempt(words, source, draft)
                except (Disturbed, ApiError) as error:
                    if self._pid:
                        raise
                    self._objects.await_retry(error, self._deadline)

    def _attempt(self, words: Sequence[str], source: Source, draft: str) -> int:
        with contextlib.closing(exec_session(self._objects, words, self._deadline)) as session:
            try:
                return self._communicate(session, source)
            except BaseException as error:
                # Before the session closes, or the command would take that for the end of its input.
                if self._pid and not self._is_killer:
                    self._stop(draft, error)
                raise

    def _communicate(self, session: Session, source: Source) -> int:
        chunks, kept = source.chunks(), {STDOUT: b"", STDERR: b"", STATUS: b""}
        while not session.has_ended:
            if data := next(chunks, b"") if self._pid and session.can_send else b"":
                session.send(data)
            session.wait(min(self._deadline.step(), 0 if data and session.can_send else CANCEL_SECONDS))
            for channel, data in session.exchange():
                if self._pid and channel in (STDOUT, STDERR):
                    self._sink((channel, data))
                elif channel in kept:
                    kept[channel] = (kept[channel] + data)[:MESSAGE_BYTES_MAX]
                if not self._pid and re.fullmatch(rb"[0-9]{1,10}\n", kept[STDOUT]):
                    self._pid = kept[STDOUT].decode().strip()
                    self._starting.close()
                    session.send(b"\n")
                self._deadline.step()  # a sink may be slow
        code = exit_code_of(self._deadline.what, kept[STATUS])
        if not self._pid:
            raise (Error if code == 127 else Disturbed)(f"{self._deadline.what}: the guest did not start a shell: {excerpt(kept[STDERR])}")
        return code

    def _stop(self, draft: str, cause: BaseException) -> None:
        """The guest's agent may let a command outlive its session, so this takes a second one."""
        killer = Command(self._objects, self._objects.deadline("kill the command", STOP_SECONDS), len)
        killer._is_killer = True
        try:
            if code := killer.run(["sh", "-c", STOP, "sh", self._id, self._pid, draft], Source(b"")):
                raise Error(f"kill the command: exit code {code}")
        except SandboxGone as error:
            if isinstance(cause, Disturbed):
                raise self._objects.gone(str(cause), error.reason) from None
        except Error as error:
            if isinstance(cause, Error):
                raise Error(f"{cause}; the command may still be running: {error}") from cause
            log.warning("%s: interrupted. The command may still be running: %s", self._deadline.what, error)
