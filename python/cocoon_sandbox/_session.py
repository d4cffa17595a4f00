"""An exec or port-forward session: numbered channels on a WebSocket. The stream classes of `kubernetes` buffer without
a limit and block in writes, so a guest could exhaust the caller's memory or outlast its timeout."""
import contextlib
import functools
import json
import os
import selectors
import socket
import ssl
import time
from collections.abc import Iterator, Sequence
from typing import cast
from urllib.parse import urlencode

import websocket
from kubernetes.stream import ws_client
from websocket import ABNF

from ._access import impersonation_of
from ._api import Api, refusal
from ._deadline import Deadline, in_background
from ._errors import Disturbed
from ._objects import Objects
from ._values import object_name

STATUS, END = 3, 255
# The first adds the channel END, on which the client ends another one. The API server would translate Kubernetes' own
# v5, and report a node of 0.8.0 that has crashed as a success.
PROTOCOLS = ("v5.channel.cocoonstack.io", "v4.channel.k8s.io")
FRAME_BYTES_MAX = 1 << 22
BYTES_AT_ONCE = 1 << 18
PING_SECONDS = 20  # load balancers close quiet connections
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)


@functools.cache
def _xor_table(key: int) -> bytes:
    return bytes(byte ^ key for byte in range(256))


def _connect(api: Api, url: str, may_renew: bool = True) -> tuple[socket.socket, bool]:
    """Also returns whether the node knows END. ws_client.create_websocket() would drop the headers of impersonation."""
    client = api.client
    settings, headers = client.configuration, [*api.headers().items(), *impersonation_of(client)]
    tls = {"cert_reqs": ssl.CERT_REQUIRED if settings.verify_ssl else ssl.CERT_NONE,
           "check_hostname": bool(settings.verify_ssl) and settings.assert_hostname is not False,
           "ca_certs": client.rest_client.pool_manager.connection_pool_kw.get("ca_certs"),
           "certfile": settings.cert_file, "keyfile": settings.key_file, "server_hostname": settings.tls_server_name}
    options = {"header": [f"{name}: {value}" for name, value in [*headers, ("sec-websocket-protocol", ", ".join(PROTOCOLS))]]}
    try:
        opened = websocket.WebSocket(sslopt={key: value for key, value in tls.items() if value is not None})
        opened.connect(url, **ws_client.websocket_proxycare(options, settings, url, None))  # type: ignore[no-untyped-call]
        return cast(socket.socket, opened.sock), (opened.headers or {}).get("sec-websocket-protocol") == PROTOCOLS[0]
    except websocket.WebSocketBadStatusException as error:
        if error.status_code == 401 and may_renew and api.access.renew():
            return _connect(api, url, False)
        raise


class Session:
    """For one thread. Once it is open, only wait() blocks."""

    def __init__(self, api: Api, pod: str, route: str, query: Sequence[tuple[str, str]], deadline: Deadline) -> None:
        pod = object_name("pod", pod)
        url = (f"ws{api.server.removeprefix('http')}/api/v1/namespaces/{api.namespace}/pods/{pod}/{route}?"
               + urlencode(query, errors="surrogateescape"))
        opening = in_background(lambda: _connect(api, url))
        try:
            self._socket, self.can_end = deadline.result(opening)
        except websocket.WebSocketBadStatusException as error:
            raise refusal(deadline.what, error.status_code, error.resp_body or b"") from None
        except (websocket.WebSocketException, OSError) as error:
            raise Disturbed(f"{deadline.what}: {error}") from error
        except BaseException:
            opening.add_done_callback(lambda late: None if late.exception() else late.result()[0].close())
            raise
        self._socket.setblocking(False)
        self._what, self._channel, self._sent = deadline.what, 0, time.monotonic()
        self._unsent, self._received, self._failure = bytearray(), bytearray(), ""
        self._taken = 0  # bytes of _received
        self.has_ended = self.is_drained = False  # the latter: exchange() has read all that had arrived

    def close(self) -> None:
        self._socket.close()

    @property
    def can_send(self) -> bool:
        return not self._unsent

    def send(self, data: bytes | bytearray) -> None:
        """Sends or queues data for channel 0, which is the input in both protocols."""
        self._send_frame(ABNF.OPCODE_BINARY, bytearray(1) + data)

    def end(self) -> None:
        """Ends channel 0, if `can_end`."""
        self._send_frame(ABNF.OPCODE_BINARY, bytearray([END, 0]))

    def wait(self, seconds: float, source: socket.socket | None = None) -> bool:
        """Until exchange() has work, or `source` is readable. Returns whether it is."""
        has_work = self._failure or (isinstance(self._socket, ssl.SSLSocket) and self._socket.pending())
        with Selector() as selector:
            selector.register(self._socket, selectors.EVENT_READ | (selectors.EVENT_WRITE if self._unsent else 0))
            if source:
                selector.register(source, selectors.EVENT_READ)
            ready = selector.select(0 if has_work else min(seconds, PING_SECONDS))
        # A peer that has sent everything and closed would answer a ping with a reset, which discards what is unread.
        has_work = has_work or any(key.fileobj is self._socket for key, _ in ready)
        if not has_work and self.can_send and time.monotonic() >= self._sent + PING_SECONDS:
            self._send_frame(ABNF.OPCODE_PING, bytearray())
        return any(key.fileobj is source for key, _ in ready)

    def exchange(self) -> Iterator[tuple[int, bytes]]:
        """Sends what it can, and yields the channel and data of what has arrived."""
        if self._failure:
            raise Disturbed(f"{self._what}: the connection to the guest's node broke: {self._failure}")
        self._flush()
        self._fill()
        while frame := self._take_frame():
            opcode, start, end = frame
            if opcode == ABNF.OPCODE_CLOSE:
                self.has_ended = True
                return
            if opcode == ABNF.OPCODE_PING and self.can_send:
                self._send_frame(ABNF.OPCODE_PONG, self._received[start:end])
            if opcode == ABNF.OPCODE_BINARY and start < end:
                self._channel = self._received[start]
                start += 1
            if opcode in (ABNF.OPCODE_BINARY, ABNF.OPCODE_CONT) and start < end:
                with memoryview(self._received) as view:
                    data = view[start:end].tobytes()
                yield self._channel, data
        del self._received[:self._taken]  # only once, since a bytearray is copied when it shrinks
        self._taken = 0

    def _send_frame(self, opcode: int, data: bytearray) -> None:
        """Masks `data` in place, which is faster than the library's way."""
        mask, size = os.urandom(4), len(data)
        for index, key in enumerate(mask[:size]):
            data[index::4] = data[index::4].translate(_xor_table(key))
        length = bytes([0x80 | size]) if size < 126 else b"\xfe" + size.to_bytes(2, "big") if size < 65536 else b"\xff" + size.to_bytes(8, "big")
        self._unsent += bytes([0x80 | opcode]) + length + mask
        self._unsent += data
        self._sent = time.monotonic()
        self._flush()

    def _flush(self) -> None:
        try:
            while self._unsent:
                del self._unsent[:self._socket.send(self._unsent)]
        except OSError:
            pass  # The socket is full, or broken. Reading reports the latter, after the peer's last frames.

    def _fill(self) -> None:
        """Joins the records once, since a bytearray that grows with each is copied many times."""
        records, wanted, self.is_drained = [], BYTES_AT_ONCE, False
        try:
            while wanted > 0:
                if not (data := self._socket.recv(1 << 16)):
                    raise ConnectionError("it was closed")
                records.append(data)
                wanted -= len(data)
        except WOULD_BLOCK:
            self.is_drained = True
        except OSError as error:
            self._failure = str(error) or repr(error)
        if records:
            self._received = bytearray().join([self._received, *records])

    def _take_frame(self) -> tuple[int, int, int] | None:
        """Its opcode, and the range of its payload in _received."""
        head = self._received[self._taken:self._taken + 10]
        if len(head) < 2 or len(head) < (head_bytes := {126: 4, 127: 10}.get(head[1], 2)):
            return None
        size = int.from_bytes(head[2:head_bytes], "big") if head_bytes > 2 else head[1]
        if size > FRAME_BYTES_MAX or head[1] & 0x80:
            raise Disturbed(f"{self._what}: a WebSocket frame is masked, or exceeds {FRAME_BYTES_MAX} bytes")
        if len(self._received) < (start := self._taken + head_bytes) + size:
            return None
        self._taken = start + size
        return head[0] & 0x0f, start, self._taken


def sandbox_session(objects: Objects, route: str, query: Sequence[tuple[str, str]], deadline: Deadline) -> Session:
    """These routes take no UID, and a later sandbox of the same name has a pod of the same name. So nothing is sent until
    the sandbox is known to have outlasted the opening. The check before it spares that other guest a wake-up."""
    objects.confirm(deadline, may_trust_last_read=True)
    session = Session(objects.api, objects.pod_name, route, query, deadline)
    try:
        objects.confirm(deadline)
    except BaseException:
        session.close()
        raise
    return session


def exec_session(objects: Objects, words: Sequence[str], deadline: Deadline) -> Session:
    query = [(stream, "true") for stream in ("stdin", "stdout", "stderr")] + [("command", word) for word in words]
    return sandbox_session(objects, "exec", query, deadline)


def exit_code_of(what: str, sent: bytes) -> int:
    """`sent` is the content of the channel STATUS."""
    message = "the session ended without an exit code"
    with contextlib.suppress(ValueError, LookupError, TypeError):
        status = json.loads(sent)
        if status["status"] == "Success":
            return 0
        message = status["message"]
        return int({cause["reason"]: cause["message"] for cause in status["details"]["causes"]}["ExitCode"])
    raise Disturbed(f"{what}: {message}")
