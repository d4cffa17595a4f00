"""A watch on a directory. The guest keeps its events and how far they were read, so any client can continue it."""
import contextlib
import dataclasses
import re
from secrets import token_hex

from ._archive import is_file_name
from ._call import Call, Feeder, milliseconds
from ._deadline import STOP_SECONDS, Deadline
from ._errors import CommandLost, Error, SandboxGone
from ._execute import check_tool
from ._guest import Guest
from ._objects import TIMEOUT
from ._protocol import Channel, Fields
from ._streams import STDERR, STDOUT, Collector
from ._values import Duration

UNREAD_SECONDS = 24 * 3600  # then the guest ends the watch
BATCH_BYTES = 128 << 10
RECORD = re.compile(r"(create|write|attributes|remove|rename|overflow|mark) (.*)", re.DOTALL)


@dataclasses.dataclass(frozen=True, slots=True)
class FileEvent:
    """A change in a watched directory, to which `path` is relative. `kind` is one of the following.

    "create": it was created or moved here, which is also how write() replaces a file. In a recursive watch, a new
    directory's entries follow, and may be reported twice.

    "write" and "attributes": its content has changed, or its mode, owner or times have. Equal events in a row may be
    merged.

    "remove" and "rename": it was removed, or it was moved away from this path.

    "overflow", without a path: events were lost, so list the directory again. The watch continues."""
    kind: str
    path: str
    is_dir: bool = False


def parse_events(what: str, data: bytes | bytearray) -> list[FileEvent]:
    """`data` consists of whole records."""
    events = []
    for record in data.decode(errors="surrogateescape").split("\0")[:-1]:
        if not (match := RECORD.fullmatch(record)):
            raise Error(f"{what}: the guest sent a malformed event")
        kind, path = match[1], match[2].removesuffix("/")
        if kind == "overflow":
            events.append(FileEvent(kind, ""))
        elif kind != "mark":
            if not all(map(is_file_name, path.split("/"))):
                raise Error(f"{what}: the guest sent a path outside the directory")
            events.append(FileEvent(kind, path, path != match[2]))
    return events


class _Peek(Call):
    """Acknowledges the output before `position` and none after it, so the guest's position stays between records."""
    window = 2 * BATCH_BYTES
    acknowledged_step = 2 * window

    def __init__(self, guest: Guest, deadline: Deadline, request: Fields = (), command_id: str = "",
                 position: int = 0) -> None:
        self.data, self._start = bytearray(), position
        self._errors = Collector(deadline.what, on_stdout=self.data.extend)
        super().__init__(guest, deadline, request, command_id=command_id, collector=self._errors)

    def _opening(self, number: int) -> bytes:
        self.data.clear()
        self.positions = {STDOUT: self._start, STDERR: 0}
        return super()._opening(number)

    async def records(self, until: bytes, path: str) -> bytearray:
        """Whole records, once `until` or a batch has arrived. If there are no more, raises the cause."""
        def is_enough(_: Channel) -> bool:
            return until in self.data or len(self.data) >= BATCH_BYTES
        ended = (await self.follow(is_enough)).exit
        if size := self.data.rfind(b"\0", 0, BATCH_BYTES) + 1:
            return self.data[:size]
        if ended:
            check_tool(self._deadline, self._errors, ended, "watch", path)
        raise Error(f"{self._deadline.what}: the guest sent a malformed event")


class Watch:
    """From Sandbox.watch(). It collects events also while no call reads, and through a pause or a move.
    For one reader at a time. A `for` loop waits without a time limit. The end of a `with` block closes it.

    The guest ends a watch that is not read for 24 hours. After a reboot, read() raises CommandLost."""

    def __init__(self, guest: Guest, command_id: str, path: str) -> None:
        self._guest, self.id, self.path = guest, command_id, path
        self._position = 0
        self._unread: list[FileEvent] = []  # from before that position

    def __repr__(self) -> str:
        return f"<Watch {self.path!r}>"

    async def __aenter__(self) -> "Watch":
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        with contextlib.suppress(Error) if error else contextlib.nullcontext():
            await self.close(timeout=STOP_SECONDS if error else TIMEOUT)

    def __aiter__(self) -> "Watch":
        return self

    async def __anext__(self) -> FileEvent:
        if not self._unread:
            self._unread = await self.read(timeout=None)
        return self._unread.pop(0)

    async def read(self, *, wait: bool = True, timeout: Duration | None = TIMEOUT) -> list[FileEvent]:
        """The next events, oldest first. With `wait` there is at least one; without it, none means that all changes
        before this call have been reported. After its last event, a removed directory raises FileNotFoundError."""
        deadline = self._guest.objects.deadline(f"watch {self.path!r}", timeout)
        mark = b"" if wait else token_hex(8).encode()
        if not self._unread:
            await self._locate(mark, deadline)
        while not self._unread:
            data = await self._peek(deadline).records(mark + b"\0", self.path)
            self._unread = parse_events(deadline.what, data)
            self._position += len(data)
            await self._peek(deadline).follow(lambda _: True)
            if mark and mark in data:
                break
        events, self._unread = self._unread, []
        return events

    async def close(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Ends the watch, if it still exists."""
        deadline = self._guest.objects.deadline(f"stop watching {self.path!r}", timeout)
        with contextlib.suppress(CommandLost, SandboxGone):
            await Call(self._guest, deadline, [("kill", 1)], command_id=self.id).run()

    def _peek(self, deadline: Deadline) -> _Peek:
        return _Peek(self._guest, deadline, command_id=self.id, position=self._position)

    async def _locate(self, mark: bytes, deadline: Deadline) -> None:
        """Learns the guest's position, and sends the mark, which the guest echoes after all earlier changes."""
        feeder = Feeder(iter([mark]), closes=False, position=None)
        channel = await Call(self._guest, deadline, command_id=self.id, feeder=feeder).follow(
            lambda channel: channel.is_input_closed or feeder.taken(channel) >= len(mark))
        self._position = max(self._position, channel.begins[STDOUT])


async def start_watch(guest: Guest, deadline: Deadline, path: str, recursive: bool, rights: Fields,
                      unread_seconds: float = UNREAD_SECONDS) -> Watch:
    """Returns when every directory is watched."""
    call = _Peek(guest, deadline, [("tool", 1), ("arg", "watch-tree" if recursive else "watch"), ("arg", path),
                                   ("patience", milliseconds(unread_seconds)), *rights])
    await call.records(b"\0", path)
    return Watch(guest, call.id, path)
