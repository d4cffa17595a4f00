"""One command in a guest. The scripts are constants: the caller's text reaches them only as arguments."""
import contextlib
import dataclasses
import io
import json
import re
import secrets
from collections.abc import Callable, Sequence
from typing import IO

from ._api import Api
from ._deadline import Deadline
from ._errors import CommandError, Error, OutputTooLarge, Timeout, excerpt
from ._session import CHUNK_BYTES, Session

Input = bytes | bytearray | memoryview | str | IO[bytes]
Sink = Callable[[bytes], object]
STDOUT, STDERR, STATUS = 1, 2, 3
MESSAGE_BYTES_MAX = 1 << 16
STOP_SECONDS = 30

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


@dataclasses.dataclass(frozen=True)
class Result:
    """The exit code is 128 + N after signal N. The output is as the guest sent it."""
    exit_code: int
    stdout: bytes
    stderr: bytes

    @property
    def text(self) -> str:
        """Standard output as UTF-8, with invalid bytes replaced."""
        return self.stdout.decode(errors="replace")


class Source:
    """Input whose size is known in advance. A file is read from its current position."""

    def __init__(self, data: Input) -> None:
        if isinstance(data, str):
            data = data.encode()
        self._file = io.BytesIO(data) if isinstance(data, (bytes, bytearray, memoryview)) else data
        if not hasattr(self._file, "seek") or self._file.read(0) != b"":
            raise TypeError("the input must be bytes, str or a seekable binary file")
        start = self._file.tell()
        self.left = max(self._file.seek(0, io.SEEK_END) - start, 0)
        self._file.seek(start)

    def read(self) -> bytes:
        data = self._file.read(min(self.left, CHUNK_BYTES))
        if not data:
            raise Error(f"the input file ended {self.left} bytes early")
        self.left -= len(data)
        return data


class Command:
    """Runs once. `limit` bounds each stream that has no sink."""

    def __init__(self, api: Api, pod: str, deadline: Deadline, limit: int = MESSAGE_BYTES_MAX,
                 on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> None:
        self._api, self._pod, self._deadline, self._limit = api, pod, deadline, limit
        self._sinks = {STDOUT: on_stdout, STDERR: on_stderr}
        self._kept = {STDOUT: bytearray(), STDERR: bytearray(), STATUS: bytearray()}
        self._id, self._pid = secrets.token_hex(16), ""

    def run(self, words: Sequence[str], source: Source, *, cwd: str = ".", check: bool = True, draft: str = "") -> Result:
        """After any error or interrupt, the command is killed and the guest's file `draft` is removed."""
        with contextlib.closing(self._open(words, source, cwd)) as session:
            try:
                code = self._communicate(session, source)
            except BaseException as error:
                if isinstance(error, Timeout):
                    error.stdout, error.stderr = bytes(self._kept[STDOUT]), bytes(self._kept[STDERR])
                # Before the session closes, or the command would take that for the end of its input.
                if self._pid:
                    self._stop(draft, error)
                raise
        if check and code:
            raise CommandError(f"{self._deadline.what}: exit code {code}: {excerpt(self._kept[STDERR])}", code)
        return Result(code, bytes(self._kept[STDOUT]), bytes(self._kept[STDERR]))

    def _open(self, words: Sequence[str], source: Source, cwd: str) -> Session:
        words = ["sh", "-c", START, "sh", self._id, cwd, str(source.left), *words]
        if any("\0" in word for word in words):
            raise ValueError("arguments and paths cannot contain a NUL character")
        query = [(stream, "true") for stream in ("stdin", "stdout", "stderr")] + [("command", word) for word in words]
        return Session(self._api, self._pod, "exec", query, self._deadline)

    def _communicate(self, session: Session, source: Source) -> int:
        while not session.has_ended:
            if self._pid and source.left and session.can_send:
                session.send(source.read())
            session.wait(self._deadline.step())
            for channel, data in session.exchange():
                self._take(channel, data)
                if not self._pid and re.fullmatch(rb"[0-9]{1,10}\n", self._kept[STDOUT]):
                    self._pid = self._kept[STDOUT].decode().strip()
                    self._kept[STDOUT].clear()
                    session.send(b"\n")
                self._deadline.step()  # a sink may be slow
        code = self._exit_code()
        if not self._pid:
            raise Error(f"{self._deadline.what}: the guest did not start a shell: {excerpt(self._kept[STDERR])}")
        return code

    def _take(self, channel: int, data: bytes) -> None:
        if self._pid and (sink := self._sinks.get(channel)):
            sink(data)
        elif channel in self._kept:
            limit = self._limit if self._pid and channel != STATUS else MESSAGE_BYTES_MAX
            if len(self._kept[channel]) + len(data) > limit:
                raise OutputTooLarge(f"{self._deadline.what}: the output exceeds the limit of {limit} bytes")
            self._kept[channel] += data

    def _exit_code(self) -> int:
        message = "the session ended without an exit code"
        with contextlib.suppress(ValueError, LookupError, TypeError):
            status = json.loads(self._kept[STATUS])
            if status["status"] == "Success":
                return 0
            message = status["message"]
            return int({cause["reason"]: cause["message"] for cause in status["details"]["causes"]}["ExitCode"])
        raise Error(f"{self._deadline.what}: {message}")

    def _stop(self, draft: str, cause: BaseException) -> None:
        """The guest's agent lets a command outlive its session, so this takes a second one."""
        killer, nothing = Command(self._api, self._pod, Deadline("kill it", STOP_SECONDS)), Source(b"")
        try:
            with contextlib.closing(killer._open(["sh", "-c", STOP, "sh", self._id, self._pid, draft], nothing, ".")) as session:
                if code := killer._communicate(session, nothing):
                    raise Error(f"kill it: exit code {code}")
        except Error as error:
            if isinstance(cause, Error):
                raise Error(f"{cause}; the command may still be running: {error}") from cause
