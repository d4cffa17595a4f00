"""One call about a command that the guest keeps under an id. After a disturbance it continues on the next connection,
and neither the command nor a byte of its input or output is repeated."""
import collections
import contextlib
import logging
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import Future
from secrets import token_hex
from typing import TypeVar

from ._deadline import STOP_SECONDS, Deadline
from ._errors import CommandLost, Error, SandboxGone, Timeout, Unsupported
from ._guest import Connection, Guest
from ._link import Link
from ._protocol import OPEN, STDIN_END, WINDOW_BYTES, Channel, Exit, Fields, frame, records
from ._streams import CHUNK_BYTES, STDERR, STDIN, STDOUT, Collector
from ._waiting import complete, result, run_blocking, wait

T = TypeVar("T")
CONGESTED_SECONDS = 0.02
ATTEMPTS = 5
Goal = Callable[[Channel], object]
log = logging.getLogger(__package__)


class Feeder:
    """Input in chunks of at most CHUNK_BYTES. Each is kept until the command has consumed it."""

    def __init__(self, chunks: Iterator[bytes] | AsyncIterator[bytes], closes: bool = True,
                 position: int | None = 0) -> None:
        """position None: after the input that the command already has."""
        self._chunks, self._closes, self._position = chunks, closes, position
        self._kept: collections.deque[tuple[int, int, bytes]] = collections.deque()
        self._begin, self._consumed, self._is_exhausted, self._is_interrupted = 0, 0, False, False
        self.is_held = False  # by a congested link, whose end no frame announces

    def taken(self, channel: Channel) -> int:
        """How many bytes of this input the command has consumed."""
        return 0 if self._position is None else channel.consumed - self._begin

    def interrupt(self) -> None:
        self._is_interrupted = bool(self._kept)

    async def advance(self, number: int, channel: Channel, link: Link, window: int) -> None:
        if (self._position is None or self._is_interrupted) and not channel.ends:
            return
        if self._position is None:
            self._begin = self._position = channel.ends[STDIN]
        if self._is_interrupted:
            # What the guest lacks, and one chunk before it, by which the guest checks that no other call has written since.
            arrived, self._is_interrupted = min(channel.ends[STDIN], self._position), False
            link.send(*(frame(kind, number, position, data) for kind, position, data in self._kept if position + len(data) >= arrived))
        self._consumed = min(max(self._consumed, channel.consumed), self._position)
        while len(self._kept) > 1 and self._kept[1][1] <= self._consumed:
            self._kept.popleft()
        while not self._is_exhausted and self._position + CHUNK_BYTES - self._consumed <= window:
            self.is_held = link.is_congested(window)
            if self.is_held:
                return
            data = next(self._chunks, b"") if isinstance(self._chunks, Iterator) else await anext(self._chunks, b"")
            self._is_exhausted = not data
            if data or self._closes:
                kind = STDIN if data else STDIN_END
                self._kept.append((kind, self._position, data))
                link.send(frame(kind, number, self._position, data))
                self._position += len(data)


class Call:
    """`request` describes a new command, or with `command_id` what to do to an existing one.
    `positions` says how much of each output the caller has, and is advanced."""
    window = WINDOW_BYTES  # of each stream; a guest before 0.5.0 knows no other
    acknowledged_step = WINDOW_BYTES // 4

    def __init__(self, guest: Guest, deadline: Deadline, request: Fields = (), *, command_id: str = "", feeder: Feeder | None = None,
                 collector: Collector | None = None, positions: dict[int, int] | None = None) -> None:
        self._guest, self._deadline, self._feeder, self._collector = guest, deadline, feeder, collector
        self._request, self._token = records(request), token_hex(16)
        self.id, self._is_new = command_id or self._token, not command_id
        self.positions = positions or {STDOUT: 0, STDERR: 0}
        self._may_start, self._is_foreground = self._is_new, False
        self._origin = 0  # the number of the connection that first carried the request
        self._last: Connection | None = None

    @property
    def was_sent(self) -> bool:
        return self._last is not None

    async def run(self) -> Exit:
        """Follows the command to its end, after which the guest forgets it."""
        self._is_foreground = True
        ended = (await self.follow(lambda _: False)).exit
        assert ended
        if ended.timed_out and self._is_new:
            raise self._deadline.expired()
        return ended

    async def follow(self, goal: Goal) -> Channel:
        """Until the goal is reached or the command has ended. After any exception, a new command is killed."""
        try:
            while True:
                if channel := await self._attempt(goal):
                    return channel
        except GeneratorExit:
            raise
        except BaseException as error:
            if self._is_new and self.was_sent:
                await self._abort(error)
            raise

    async def _abort(self, cause: BaseException) -> None:
        deadline = self._guest.objects.deadline("kill the command", STOP_SECONDS)
        killer = Call(self._guest, deadline, [("kill", 1)], command_id=self.id)
        try:
            with contextlib.suppress(CommandLost):
                await complete(lambda: run_blocking(killer.run()))
        except SandboxGone:
            pass
        except Error as error:
            if isinstance(cause, Error):
                limit = " until the guest enforces its timeout" if isinstance(cause, Timeout) else ""
                cause.args = (f"{cause}; the command may still be running{limit}: {error}",)
            else:
                log.warning("%s: interrupted. The command may still be running: %s", self._deadline.what, error)

    def _lost(self, cause: str) -> CommandLost:
        return CommandLost(f"{self._deadline.what}: {cause}; the command may have run, and is not started again")

    async def _connect(self) -> Connection:
        last = self._last
        try:
            connection = await self._guest.connect(self._deadline, outlasts_pause=last is not None)
        except Unsupported:
            if last:
                raise self._lost("the guest has moved to a node without sessions") from None
            raise
        if last and last.link.run != connection.link.run:
            if await result(last.history, self._deadline) != await result(connection.history, self._deadline):
                raise self._lost("the guest was rolled back or has lost its memory, as the status of its CocoonSet shows")
            # Otherwise the guest may have run the command after its snapshot.
            self._may_start &= last.link.hibernates_exactly
        return connection

    def _opening(self, number: int) -> bytes:
        fields: dict[str, str | int] = {"id": self.id, "call": self._token}
        if self._collector:
            fields.update(read=1, stdout=self.positions[STDOUT], stderr=self.positions[STDERR], window=self.window)
        if self._may_start:
            fields.update(origin=self._origin)
            if self._is_foreground and not self._deadline.is_transfer:
                fields.update(timeout=milliseconds(self._deadline.left()))
        return frame(OPEN, number, 0, records(fields.items()) + (self._request if self._may_start or not self._is_new else b""))

    async def _attempt(self, goal: Goal) -> Channel | None:
        connection = await self._connect()
        link, channel = connection.link, None
        if (number := link.open(self.window if self._collector else CHUNK_BYTES)) is None:
            await wait(Future(), CONGESTED_SECONDS)
            return None
        try:
            self._last, self._origin = connection, self._origin or connection.number
            link.send(self._opening(number))
            if self._feeder:
                self._feeder.interrupt()
            with self._deadline.notices.about(lambda: self._guest.objects.silence if link.is_quiet else None):
                channel = await self._exchange(link, number, goal)
            return channel
        finally:
            link.leave(number, forgets=self._is_foreground and channel is not None)

    async def _exchange(self, link: Link, number: int, goal: Goal) -> Channel | None:
        acknowledged = dict(self.positions)

        def acknowledge() -> None:
            for stream, position in self.positions.items():
                if position - acknowledged[stream] >= self.acknowledged_step:
                    acknowledged[stream] = position
                    link.send(frame(stream, number, position))
        while True:
            channel = link.take(number)
            if channel.begins:
                self._may_start = False
                try:
                    await self._deliver(channel)
                finally:
                    acknowledge()
            if channel.is_lost:
                raise self._lost("the guest does not know the command, or is at another point of it")
            if self._feeder and not channel.exit:
                await self._feeder.advance(number, channel, link, self.window)
            if channel.exit or (channel.begins and goal(channel)):
                return channel
            if link.violation:
                raise Error(f"{self._deadline.what}: the guest broke the session's protocol: {link.violation}")
            if channel.is_broken:
                return None
            await wait(channel.changed, min(self._deadline.step(), CONGESTED_SECONDS if self._feeder and self._feeder.is_held else math.inf))

    async def _deliver(self, channel: Channel) -> None:
        if not self._collector:
            return
        for stream, data in channel.output.items():
            if channel.begins[stream] > self.positions[stream]:
                self.positions[stream], self._collector.truncated = channel.begins[stream], True
            if data:
                self.positions[stream] += len(data)
                await self._collector.take((stream, data.take_bytes()))


async def repeating(attempt: Callable[[], Awaitable[T]]) -> T:
    """For an operation that does no harm if it runs twice."""
    for _ in range(ATTEMPTS - 1):
        with contextlib.suppress(CommandLost):
            return await attempt()
    return await attempt()


def milliseconds(seconds: float) -> int:
    """A timeout for the guest, where 0 is none."""
    return max(math.ceil(seconds * 1000), 1) if seconds < 1e12 else 0
