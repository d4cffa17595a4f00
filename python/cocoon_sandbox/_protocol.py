"""The frames of a session with cocoon-guest, and the state of one channel: docs/internals/guest-program.md.
The guest may be hostile. A frame that breaks the rules raises ValueError."""
import dataclasses
import struct
from collections.abc import Iterable, Iterator
from concurrent.futures import Future

from ._errors import local_errno
from ._streams import STDERR, STDIN, STDOUT

VERSION = 1
STDIN_END, HELLO, OPEN, CLOSE, PING, EXIT, LOST = range(3, 10)
HEADER = struct.Struct("!BIQI")
RANGES = struct.Struct("!7Q")
WINDOW_BYTES = 2 << 20
PAYLOAD_BYTES_MAX = 1 << 16
REQUEST_BYTES_MAX = 7 << 20
RECORDS_MAX = 250_000
Fields = Iterable[tuple[str, str | int | None]]


def frame(kind: int, channel: int = 0, value: int = 0, payload: bytes = b"") -> bytes:
    return HEADER.pack(kind, channel, value, len(payload)) + payload


def records(fields: Fields) -> bytes:
    """Leaves out fields that are None."""
    items = [f"{key}={value}\0" for key, value in fields if value is not None]
    data = "".join(items).encode(errors="surrogateescape")
    if data.count(b"\0") != len(items):
        raise ValueError("arguments, variables and paths cannot contain a NUL character")
    if len(data) > REQUEST_BYTES_MAX or len(items) > RECORDS_MAX:
        raise ValueError(f"arguments and variables exceed {REQUEST_BYTES_MAX} bytes or {RECORDS_MAX} items; use stdin or a file")
    return data


def take_frames(received: bytearray) -> Iterator[tuple[int, int, int, bytearray]]:
    while len(received) >= HEADER.size:
        kind, channel, value, size = HEADER.unpack_from(received)
        if size > PAYLOAD_BYTES_MAX:
            raise ValueError(f"a frame exceeds {PAYLOAD_BYTES_MAX} bytes")
        if len(received) < HEADER.size + size:
            return
        payload = received[HEADER.size:HEADER.size + size]
        del received[:HEADER.size + size]
        yield kind, channel, value, payload


@dataclasses.dataclass(frozen=True)
class Exit:
    code: int
    errno: int = 0
    timed_out: bool = False
    out_of_memory: bool = False


class Channel:
    """What the guest has said about one command. Tuples and lists have an item for each stream."""

    def __init__(self, window: int = WINDOW_BYTES) -> None:
        self._window, self.pid = window, 0
        self.begins: tuple[int, ...] = ()  # where the channel starts; empty until the guest has opened it
        self.ends: tuple[int, ...] = ()  # how far the streams had come then
        self.had_ended = False  # likewise
        self.output = {STDOUT: bytearray(), STDERR: bytearray()}  # not yet taken by the caller
        self.consumed = 0  # of the input
        self.is_input_closed = self.is_lost = self.is_broken = False
        self.exit: Exit | None = None
        self.changed: Future[None] = Future()
        self._positions: list[int] = []

    def receive(self, kind: int, value: int, payload: bytearray) -> None:
        if kind == LOST:
            self.is_lost = True
        elif kind == OPEN and not self.begins and len(payload) == RANGES.size:
            ranges = RANGES.unpack(payload)
            if max(ranges) >> 62:
                raise ValueError("a position is out of range")
            self.pid, self.begins, self.ends, self.consumed = value, ranges[:6:2], ranges[1::2], ranges[0]
            self._positions, self.had_ended = list(self.begins), bool(ranges[6])
        elif not self.begins or self.exit:
            raise ValueError("a frame is out of order")
        elif kind in self.output:
            if value != self._positions[kind] or len(self.output[kind]) + len(payload) > self._window:
                raise ValueError("output is out of order, or beyond its window")
            self.output[kind] += payload
            self._positions[kind] += len(payload)
        elif kind in (STDIN, STDIN_END):
            self.consumed, self.is_input_closed = value, kind == STDIN_END
        elif kind == EXIT and value < 256 and len(payload) >= 2:
            self.exit = Exit(value, local_errno(payload[0]), bool(payload[1]), any(payload[2:3]))
        else:
            raise ValueError(f"a frame of type {kind} is malformed")

    @property
    def is_bulk(self) -> bool:
        """Its window is the largest, and more than that has arrived."""
        return self._window == WINDOW_BYTES and not self.exit and sum(self._positions) - sum(self.begins) > WINDOW_BYTES

    def notify(self) -> None:
        if not self.changed.done():
            self.changed.set_result(None)
