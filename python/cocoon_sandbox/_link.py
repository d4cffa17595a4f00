"""One exec session to cocoon-guest, with a channel for each call. A thread serves it until it breaks or is unused."""
import collections
import contextlib
import copy
import itertools
import json
import socket
import threading
import time
from concurrent.futures import Future

from ._deadline import Deadline
from ._errors import Disturbed, Error, Unsupported
from ._protocol import CLOSE, HEADER, HELLO, PAYLOAD_BYTES_MAX, PING, VERSION, Channel, frame, take_frames
from ._session import STATUS, Session, exit_code_of
from ._streams import CHUNK_BYTES, MESSAGE_BYTES_MAX, STDOUT

# A node replaces this command by the service. Where there is none, it succeeds without output.
COMMAND = ["sh", "-c", ":", "cocoon-guest-session"]
IDLE_SECONDS = 3  # an open session keeps a guest awake
PING_SECONDS = 2
SILENCE_SECONDS = 60
GATHER_SECONDS = 0.002  # a wake-up for each TLS record of a large output would cost more than its data
CHANNELS_MAX = 1024
UNSENT_FRAMES_MAX = 8 * CHANNELS_MAX  # a guest that writes but never reads would pile up acknowledgements


class Link:
    """`run` identifies one run of the VM between two restores. Threads may share a link."""

    def __init__(self, session: Session, hello: bytes, deadline: Deadline) -> None:
        """Takes the session, and blocks until the service has responded."""
        self._session, self._received, self._status = session, bytearray(), b""
        self._lock, self._numbers = threading.Lock(), itertools.count(1)
        self._channels: dict[int, Channel] = {}
        self._unsent: collections.deque[bytes] = collections.deque()
        self._backlog, self.is_closed, self.violation = 0, False, ""
        try:
            self.run, self.hibernates_exactly = self._greet(hello, deadline)
            self._alarm, self._bell = socket.socketpair()
        except BaseException:
            session.close()
            raise
        self._bell.setblocking(False)
        self._used = self._heard = self._pinged = time.monotonic()
        threading.Thread(target=self._serve, name="cocoon-sandbox session", daemon=True).start()

    def open(self, window: int) -> int | None:
        """The number of a new channel, unless the link is closed or full."""
        with self._lock:
            if self.is_closed or len(self._channels) >= CHANNELS_MAX:
                return None
            number = next(self._numbers)
            self._channels[number] = Channel(window)
            return number

    def take(self, number: int) -> Channel:
        """A copy of the channel, with the output since the last call. Its `changed` completes at the next news."""
        with self._lock:
            channel = self._channels[number]
            channel.changed, channel.is_broken = Future(), self.is_closed
            taken = copy.copy(channel)
            channel.output = {stream: bytearray() for stream in taken.output}
            return taken

    def leave(self, number: int, forgets: bool) -> None:
        """Drops the request and input that are still queued, so that they hold no memory after their call."""
        self.send(frame(CLOSE, number, forgets))
        with self._lock:
            del self._channels[number]
            if self._backlog > CHUNK_BYTES:
                self._unsent = collections.deque(
                    each for each in self._unsent if len(each) == HEADER.size or HEADER.unpack_from(each)[1] != number)
                self._backlog = sum(map(len, self._unsent))
            self._used = time.monotonic()

    def is_congested(self, window: int) -> bool:
        """A guest can acknowledge input that it has not read, so windows alone would not bound the queue."""
        return self._backlog > 2 * window

    @property
    def is_quiet(self) -> bool:
        """The response to a ping is overdue."""
        return time.monotonic() > self._heard + PING_SECONDS + 1

    def send(self, *frames: bytes) -> None:
        with self._lock:
            if frames and not self.is_closed:
                if not self._unsent:
                    self._ring()
                self._unsent += frames
                self._backlog += sum(map(len, frames))

    def close(self) -> None:
        with self._lock:
            self._ring()
            self.is_closed = True
            self._unsent.clear()
            for channel in self._channels.values():
                channel.notify()

    def _ring(self) -> None:
        if not self.is_closed:
            with contextlib.suppress(BlockingIOError):
                self._bell.send(b"\0")

    def _receive(self) -> None:
        parts = []
        for stream, data in self._session.exchange():
            if stream == STDOUT:
                parts.append(data)
            elif stream == STATUS:
                self._status = (self._status + data)[:MESSAGE_BYTES_MAX]
        if parts:
            self._received, self._heard = bytearray().join([self._received, *parts]), time.monotonic()

    def _await_more(self, deadline: Deadline) -> None:
        if self._session.has_ended:
            if exit_code_of(deadline.what, self._status) == 0 and not self._received:
                raise Unsupported("the guest has no command service, which needs Linux on amd64 and a node of 0.4.0 or later")
            raise Disturbed(f"{deadline.what}: the guest did not start a shell or its command service")
        if len(self._received) > MESSAGE_BYTES_MAX:
            raise ValueError("it is too long")
        self._session.wait(deadline.step())
        self._receive()

    def _greet(self, hello: bytes, deadline: Deadline) -> tuple[str, bool]:
        self._session.send(frame(HELLO, 0, VERSION, hello))
        try:
            while b"\n" not in self._received:
                self._await_more(deadline)
            line, _, self._received = self._received.partition(b"\n")
            facts = json.loads(line)
            while not (response := next(take_frames(self._received), None)):
                self._await_more(deadline)
            if response[:3] != (HELLO, 0, VERSION):
                raise ValueError(f"expected version {VERSION}")
            return str(facts["run"]), facts["hibernatesExactly"] is True
        except (ValueError, LookupError, TypeError, RecursionError) as error:
            raise Error(f"{deadline.what}: the guest's greeting is malformed: {error}") from None

    def _send_queued(self) -> None:
        while self._unsent and self._session.can_send:
            batch = bytearray()
            with self._lock:
                while self._unsent and len(batch) < CHUNK_BYTES:
                    batch += self._unsent.popleft()
                self._backlog -= len(batch)
            for start in range(0, len(batch), 2 * CHUNK_BYTES):
                self._session.send(batch[start:start + 2 * CHUNK_BYTES])

    def _dispatch(self) -> bool:
        """Returns whether a large output is arriving."""
        is_bulk = False
        with self._lock:
            for kind, number, value, payload in take_frames(self._received):
                if channel := self._channels.get(number):
                    channel.receive(kind, value, payload)
                    channel.notify()
                    is_bulk = len(payload) >= PAYLOAD_BYTES_MAX // 4 and channel.is_bulk
            is_idle = not self._channels and time.monotonic() > self._used + IDLE_SECONDS
            if is_idle or len(self._unsent) > UNSENT_FRAMES_MAX:
                self.is_closed = True
        return is_bulk

    def _serve(self) -> None:
        with self._alarm, self._bell, contextlib.closing(self._session):
            try:
                while not (self.is_closed or self._session.has_ended or time.monotonic() > self._heard + SILENCE_SECONDS):
                    if time.monotonic() > self._pinged + PING_SECONDS:
                        self._pinged = time.monotonic()
                        self.send(frame(PING))
                    self._send_queued()
                    if self._session.wait(1, self._alarm):
                        self._alarm.recv(4096)
                    self._receive()
                    if self._dispatch() and self._session.is_drained:
                        time.sleep(GATHER_SECONDS)
            except ValueError as error:
                self.violation = str(error)
            except Disturbed:
                pass  # each call continues on the next link
            finally:
                self.close()
