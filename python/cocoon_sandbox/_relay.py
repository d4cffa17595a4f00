"""Calls for a server that relays commands to its own clients and keeps no state. They need a guest of 0.5.0."""
import dataclasses
import re
from collections.abc import Awaitable, Callable

from ._call import Call, Feeder
from ._deadline import Deadline
from ._errors import CommandError, Error, excerpt
from ._guest import Guest
from ._protocol import Channel, Exit, Fields
from ._streams import CHUNK_BYTES, STDERR, STDOUT, Collector

NOTE_BYTES = 4000
NOTES_BYTES = 4 << 20
NOTED = re.compile(rb"([0-9a-f]{32}) (\d{1,9}) (-1|\d{1,3}) (\d{1,18}) (\d{1,18}) (.*)", re.DOTALL)


class NarrowCall(Call):
    """Holds little memory while its reader is slow."""
    window = 128 << 10
    acknowledged_step = 1


@dataclasses.dataclass(frozen=True)
class Noted:
    """A command that was started with a note. `positions` says how far its readers have come."""
    id: str
    pid: int
    has_ended: bool
    positions: dict[int, int]
    note: bytes


def parse_notes(what: str, data: bytes) -> list[Noted]:
    found = []
    for record in data.split(b"\0", 2048)[:-1]:  # more than a guest keeps
        if not (match := NOTED.fullmatch(record)):
            raise Error(f"{what}: the guest sent a malformed entry")
        positions = {STDOUT: int(match[4]), STDERR: int(match[5])}
        found.append(Noted(match[1].decode(), int(match[2]), match[3] != b"-1", positions, match[6][:NOTE_BYTES]))
    return found


class Relay(NarrowCall):
    """Follows a new or an existing background command. Output counts as read once on_output(stream, data) returns.
    First, on_start(pid, skipped) gets the number of bytes that the guest discarded unread; a later gap is an Error.
    From then on, an exception leaves the command running. With a note, the guest keeps its exit code after run()."""

    def __init__(self, guest: Guest, deadline: Deadline, command: Fields | Noted,
                 on_start: Callable[[int, int], Awaitable[None]], on_output: Callable[[int, bytes], Awaitable[None]],
                 closes_input: bool = False) -> None:
        self._on_start, self._on_output, self._has_started = on_start, on_output, False
        self._failure = Collector(deadline.what)
        if isinstance(command, Noted):
            super().__init__(guest, deadline, command_id=command.id, collector=self._failure,
                             positions=dict(command.positions))
        else:
            super().__init__(guest, deadline, [*command, ("background", 1)], collector=self._failure,
                             feeder=Feeder(iter(())) if closes_input else None)

    async def run(self) -> Exit:
        """As for any call, but a command that cannot start is a CommandError."""
        ended = await super().run()
        if not self._has_started:
            raise CommandError(f"{self._deadline.what}: {excerpt(self._failure.kept()[1])}", ended.code)
        return ended

    async def _abort(self, cause: BaseException) -> None:
        if not self._has_started:
            await super()._abort(cause)

    async def _deliver(self, channel: Channel) -> None:
        if not channel.pid:
            await super()._deliver(channel)
            return
        gaps = {stream: max(channel.begins[stream] - position, 0) for stream, position in self.positions.items()}
        if not self._has_started:
            self._has_started = True
            await self._on_start(channel.pid, sum(gaps.values()))
        elif any(gaps.values()):
            raise Error(f"{self._deadline.what}: {sum(gaps.values())} bytes of output were lost while the guest was "
                        f"unreachable; connect to process {channel.pid} for the rest")
        for stream, data in channel.output.items():
            self.positions[stream] += gaps[stream]
            for start in range(0, len(data), CHUNK_BYTES):
                await self._on_output(stream, chunk := bytes(data[start:start + CHUNK_BYTES]))
                self.positions[stream] += len(chunk)
