"""An exec or port-forward session: numbered channels on a WebSocket. The stream classes of `kubernetes` buffer without
a limit and block in writes, so a guest could exhaust the caller's memory or outlast its timeout."""
import selectors
import socket
import ssl
from collections.abc import Iterator, Sequence
from urllib.parse import urlencode

import websocket
from kubernetes.stream import ws_client
from websocket import ABNF

from ._api import Api, checked_name, refusal
from ._deadline import Deadline, in_background
from ._errors import Error

CHUNK_BYTES = 1 << 16
FRAME_BYTES_MAX = 1 << 22
FRAMES_AT_ONCE = 64
PING_SECONDS = 20  # load balancers close quiet connections
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Session:
    """For one thread. Once it is open, only wait() blocks."""

    def __init__(self, api: Api, pod: str, route: str, query: Sequence[tuple[str, str]], deadline: Deadline) -> None:
        url = (f"ws{api.server.removeprefix('http')}/api/v1/namespaces/{api.namespace}/pods/{checked_name(pod)}/{route}?"
               + urlencode(query, errors="surrogateescape"))
        headers = {**api.headers(), "sec-websocket-protocol": "v4.channel.k8s.io"}
        opening = in_background(lambda: ws_client.create_websocket(api.client.configuration, url, headers).sock)
        try:
            self._socket: socket.socket = deadline.result(opening)
        except websocket.WebSocketBadStatusException as error:
            raise refusal(deadline.what, error.status_code, error.resp_body or b"") from None
        except (websocket.WebSocketException, OSError) as error:
            raise Error(f"{deadline.what}: {error}") from error
        except BaseException:
            opening.add_done_callback(lambda late: late.exception() or late.result().close())
            raise
        self._socket.setblocking(False)
        self._frames = websocket.frame_buffer(self._read, True)
        self._what, self._unsent, self._channel = deadline.what, b"", 0
        self.has_ended = False

    def close(self) -> None:
        self._socket.close()

    @property
    def can_send(self) -> bool:
        return not self._unsent

    def send(self, data: bytes) -> None:
        """Queues data for channel 0, which is the input in both protocols."""
        self._unsent += ABNF.create_frame(b"\0" + data, ABNF.OPCODE_BINARY).format()

    def wait(self, seconds: float, source: socket.socket | None = None) -> bool:
        """Until exchange() has work, or `source` is readable. Returns whether it is."""
        if isinstance(self._socket, ssl.SSLSocket) and self._socket.pending():
            seconds = 0
        with selectors.DefaultSelector() as selector:
            selector.register(self._socket, selectors.EVENT_READ | (selectors.EVENT_WRITE if self._unsent else 0))
            if source:
                selector.register(source, selectors.EVENT_READ)
            ready = selector.select(min(seconds, PING_SECONDS))
        if not ready and seconds >= PING_SECONDS and self.can_send:
            self._unsent = ABNF.create_frame(b"", ABNF.OPCODE_PING).format()
        return any(key.fileobj is source for key, _ in ready)

    def exchange(self) -> Iterator[tuple[int, bytes]]:
        """Sends what it can, and yields the channel and data of what has arrived."""
        self._flush()
        for _ in range(FRAMES_AT_ONCE):
            try:
                frame = self._frames.recv_frame()
            except WOULD_BLOCK:
                return
            except (websocket.WebSocketException, OSError) as error:
                raise Error(f"{self._what}: the connection broke: {error}") from error
            data = frame.data if isinstance(frame.data, bytes) else b""
            if frame.opcode == ABNF.OPCODE_CLOSE:
                self.has_ended = True
                return
            if frame.opcode == ABNF.OPCODE_PING and self.can_send:
                self._unsent = ABNF.create_frame(data, ABNF.OPCODE_PONG).format()
            if frame.opcode == ABNF.OPCODE_BINARY and data:
                self._channel, data = data[0], data[1:]
            if frame.opcode in (ABNF.OPCODE_BINARY, ABNF.OPCODE_CONT) and data:
                yield self._channel, data

    def _flush(self) -> None:
        try:
            while self._unsent:
                self._unsent = self._unsent[self._socket.send(self._unsent):]
        except OSError:
            pass  # The socket is full, or broken. Reading reports the latter, after the peer's last frames.

    def _read(self, count: int) -> bytes:
        if (self._frames.length or 0) > FRAME_BYTES_MAX:
            raise ConnectionError(f"a frame exceeds {FRAME_BYTES_MAX} bytes")
        if data := self._socket.recv(count):
            return data
        raise ConnectionError("closed by the server")
