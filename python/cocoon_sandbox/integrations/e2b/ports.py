"""Relays one HTTP request to a port of a guest. After the handshake of a WebSocket, it relays bytes, so that a message
of any size takes bounded memory. Both sides may be hostile.

A GET or HEAD without a body is first retried for 3 seconds, also if the guest resets the connection without responding."""
import asyncio
import contextlib
import re
import socket
import time
from collections.abc import Callable, Iterable
from concurrent.futures import Future

import h11
from starlette.requests import Request
from starlette.types import Send

from ... import _forward
from ..._deadline import in_background
from ..._errors import ApiError, Error
from ..._session import Session
from ..._waiting import result
from . import limits
from .errors import Refusal
from .listener import connection_of
from .tasks import first_of, in_thread
from .tokens import CREDENTIAL

Headers = list[tuple[bytes, bytes]]
_CHUNK_BYTES = 1 << 16
_RETRY_SECONDS = 0.5
_HOP_BY_HOP = {b"connection", b"keep-alive", b"proxy-connection", b"proxy-authorization", b"proxy-authenticate", b"te",
               b"trailer", b"transfer-encoding", b"upgrade", b"expect"}
# With these, a guest would instruct a proxy in front of the server, or affect the domain's other hosts.
_NOT_FROM_GUESTS = (b"x-accel-", b"x-sendfile", b"alt-svc", b"clear-site-data")
_COOKIE_DOMAIN = re.compile(rb";\s*domain\s*=[^;]*", re.IGNORECASE)
_UPGRADE = [(b"connection", b"Upgrade"), (b"upgrade", b"websocket")]


def _end_to_end(headers: Iterable[tuple[bytes, bytes]]) -> Headers:
    given = list(headers)
    is_chunked = any(name == b"transfer-encoding" for name, _ in given)
    return [(name, value) for name, value in given
            if name not in _HOP_BY_HOP and not (is_chunked and name == b"content-length")]


def request_head(request: Request, host: str) -> h11.Request:
    scope = request.scope
    target = scope["raw_path"] + (b"?" + scope["query_string"] if scope["query_string"] else b"")
    if request.method == "CONNECT" or not target.startswith(b"/") or CREDENTIAL.search(target.decode("latin-1")):
        raise Refusal(400, "a request to a port needs a path, and its URL must not contain a key or token")
    headers = [(name, value) for name, value in _end_to_end(request.headers.raw)
               if name not in (b"host", b"x-forwarded-host") and not name.startswith(b"e2b-")
               and not CREDENTIAL.search(value.decode("latin-1"))]
    headers += [(b"Host", host.encode()), (b"x-forwarded-host", request.headers["host"].encode())]
    if "x-forwarded-proto" not in request.headers:
        headers.append((b"x-forwarded-proto", scope["scheme"].encode()))
    if "transfer-encoding" in request.headers:
        headers.append((b"transfer-encoding", b"chunked"))
    is_websocket = request.method == "GET" and request.headers.get("upgrade", "").lower() == "websocket"
    headers += _UPGRADE if is_websocket else [(b"connection", b"close")]
    return h11.Request(method=request.method, target=target, headers=headers)


def response_headers(response: h11.Response | h11.InformationalResponse) -> Headers:
    return [(name, _COOKIE_DOMAIN.sub(b"", value).strip() if name == b"set-cookie" else value)
            for name, value in _end_to_end(response.headers) if not name.startswith(_NOT_FROM_GUESTS)]


class _Broken(Refusal):
    """The node's message has the guest's address, which is not for visitors."""

    def __init__(self, has_heard: bool) -> None:
        super().__init__(502, "The sandbox is running but the port is not open, or its connection broke")
        self.has_heard = has_heard


class _Relay:
    """`guest` is one end of a socket pair, and `relaying` the thread that serves the other."""

    def __init__(self, request: Request, guest: socket.socket, relaying: Future[None]) -> None:
        self._request, self._guest, self._relaying, self._loop = request, guest, relaying, asyncio.get_running_loop()
        self._http = h11.Connection(h11.CLIENT, limits.HEAD_BYTES)
        self._handshake: h11.InformationalResponse | None = None
        self.has_heard = False  # any byte from the guest

    async def _read(self) -> bytes:
        with contextlib.suppress(ConnectionResetError):
            if data := await self._loop.sock_recv(self._guest, _CHUNK_BYTES):
                self.has_heard = True
                return data
        await result(self._relaying)  # raises if the session broke, which must not look like the end of a body
        return b""

    async def _write(self, data: bytes | None) -> None:
        with contextlib.suppress(ConnectionError):  # the guest may have responded early; _read() tells
            await self._loop.sock_sendall(self._guest, data or b"")

    async def _send_request(self, head: h11.Request) -> None:
        """Returns when the client has disconnected."""
        await self._write(self._http.send(head))
        async for chunk in self._request.stream():
            if chunk:
                await self._write(self._http.send(h11.Data(chunk)))
        await self._write(self._http.send(h11.EndOfMessage()))
        while (await self._request.receive())["type"] != "http.disconnect":
            pass

    async def _send_response(self, send: Send) -> None:
        while True:
            await asyncio.sleep(0)  # a guest that always has more to say must not keep the event loop
            event = self._http.next_event()
            if event is h11.NEED_DATA:
                self._http.receive_data(await self._read())
            elif isinstance(event, h11.InformationalResponse):
                if event.status_code == 101:
                    self._handshake = event
                    return
            elif isinstance(event, h11.Response) and event.status_code < 600:
                await send({"type": "http.response.start", "status": event.status_code,
                            "headers": response_headers(event)})
            elif isinstance(event, h11.Data):
                await send({"type": "http.response.body", "body": bytes(event.data), "more_body": True})
            elif isinstance(event, h11.EndOfMessage):
                await send({"type": "http.response.body"})
                return
            else:
                raise h11.RemoteProtocolError("the response has no valid status")

    async def _tunnel(self, handshake: h11.InformationalResponse) -> None:
        reader, writer = connection_of(self._request.scope).take_over()

        async def to_guest() -> None:
            while data := await reader.read(_CHUNK_BYTES):
                await self._write(data)

        async def to_client() -> None:
            while data := await self._read():
                writer.write(data)
                await writer.drain()
                await asyncio.sleep(0)
        with contextlib.closing(writer):
            lines = b"".join(b"%s: %s\r\n" % header for header in response_headers(handshake) + _UPGRADE)
            writer.write(b"HTTP/1.1 101 Switching Protocols\r\n" + lines + b"\r\n" + self._http.trailing_data[0])
            await first_of(to_guest(), to_client())

    async def run(self, head: h11.Request, send: Send) -> None:
        await first_of(self._send_request(head), self._send_response(send))
        if self._handshake:
            await self._tunnel(self._handshake)


async def relay(request: Request, send: Send, host: str, open_session: Callable[[], Session]) -> None:
    """`host` is the header that the guest sees. `open_session` blocks.

    Programs open a URL as soon as they have started its server. A node reports a closed port like a broken connection,
    so only a request that HTTP allows to repeat waits for the port."""
    head, end = request_head(request, host), time.monotonic() + limits.PORT_SECONDS
    if is_repeatable := request.method in ("GET", "HEAD") and not limits.has_body(request.headers):
        await request.body()  # its stream can then be read again
    while True:
        try:
            return await _attempt(request, head, send, open_session)
        except _Broken as error:
            if error.has_heard or not is_repeatable or time.monotonic() + _RETRY_SECONDS > end:
                raise
        await asyncio.sleep(_RETRY_SECONDS)


async def _attempt(request: Request, head: h11.Request, send: Send, open_session: Callable[[], Session]) -> None:
    session = await in_thread(open_session)
    guest, other_end = socket.socketpair()
    guest.setblocking(False)

    def serve() -> None:
        with other_end, contextlib.closing(session), contextlib.suppress(OSError):
            _forward.relay(other_end, session)
    relaying = in_background(serve)
    attempt = _Relay(request, guest, relaying)
    try:
        await attempt.run(head, send)
    except ApiError:
        raise  # the key was revoked
    except (Error, OSError):
        raise _Broken(attempt.has_heard) from None
    except h11.ProtocolError:
        raise Refusal(502, "The sandbox is running but the port has not sent a valid HTTP response") from None
    finally:
        guest.close()
        with contextlib.suppress(Error):
            await result(relaying)  # the thread counts as part of the request
