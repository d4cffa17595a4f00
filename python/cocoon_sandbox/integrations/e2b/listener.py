"""Accepts connections, and gives them to uvicorn's HTTP protocol.

uvicorn's own server limits neither TLS handshakes nor connections that send nothing, so anybody could use up its memory
or descriptors. Here a connection without an admitted request is closed after a while, or replaced by a new one."""
import asyncio
import asyncio.sslproto
import contextlib
import logging
import os
import signal
import socket
import ssl
import time
from collections.abc import Iterator
from typing import cast

import uvicorn
from starlette.types import ASGIApp, Scope
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from . import limits
from .transport import POLL_SECONDS, Transport

_TLS_BUFFER_BYTES = 32 << 10  # asyncio would allocate 256 KiB for each connection
log = logging.getLogger(__package__)


class _Http(H11Protocol):
    accepted: socket.socket

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(cast(asyncio.Transport, Transport(transport, self.accepted)))

    def data_received(self, data: bytes) -> None:
        if not self.transport.is_closing():
            super().data_received(data)

    def timeout_keep_alive_handler(self) -> None:
        """The listener closes idle connections. This timer starts before the client has read the response."""


class Connection:
    def __init__(self, accepted: socket.socket, config: uvicorn.Config, state: ServerState) -> None:
        self._protocol = _Http(config, state, {"connection": self})
        self._socket = self._protocol.accepted = accepted
        self.requests, self.last_use, self.was_used = 0, time.monotonic(), False

    async def start(self, tls: ssl.SSLContext | None) -> None:
        try:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            if hasattr(socket, "TCP_KEEPIDLE"):
                self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, limits.STALL_SECONDS)
            await asyncio.get_running_loop().connect_accepted_socket(lambda: self._protocol, self._socket, ssl=tls)
        except OSError:
            asyncio.get_running_loop().call_soon(self._socket.close)  # after its transport, if it has got one

    def is_open(self) -> bool:
        """For any thread."""
        return self._socket.fileno() >= 0

    def is_broken(self) -> bool:
        """Also while a request's body is not being read, when the transport would not notice."""
        try:
            return not self._socket.getpeername()
        except OSError:
            return True

    @contextlib.contextmanager
    def in_use(self) -> Iterator[None]:
        """For a request that counts against a limit."""
        self.requests += 1
        try:
            yield
        finally:
            self.requests -= 1
            self.last_use, self.was_used = time.monotonic(), True

    def flush(self) -> bool:
        """Returns whether a request may end: its response is sent, or another request holds the connection."""
        return cast(Transport, self._protocol.transport).flush() or self.requests > 1

    async def await_flushed(self) -> None:
        while not self.flush():
            await asyncio.sleep(POLL_SECONDS)

    def abort(self) -> None:
        """The client can tell that a response under way is incomplete."""
        if self._protocol.cycle:
            self._protocol.cycle.disconnected = True
        if self._protocol.transport:
            self._protocol.transport.abort()
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def take_over(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Ends HTTP on this connection, before any response to the present request. The caller closes the writer."""
        http, reader = self._protocol, asyncio.StreamReader()
        if http.cycle.disconnected:
            raise ConnectionResetError("the client has disconnected")
        http.cycle.disconnected = True
        http.connections.discard(http)
        http.flow.resume_reading()
        streams = asyncio.StreamReaderProtocol(reader)
        http.transport.set_protocol(streams)
        streams.connection_made(http.transport)
        reader.feed_data(http.conn.trailing_data[0])
        return reader, asyncio.StreamWriter(http.transport, streams, reader, http.loop)


def connection_of(scope: Scope) -> Connection:
    connection: Connection = scope["state"]["connection"]
    return connection


class Certificate:
    """Follows its files, which are replaced when the certificate is renewed."""

    def __init__(self, chain: str, key: str) -> None:
        self._files, self._versions = (chain, key), [0, 0]
        self.reload()

    def reload(self) -> None:
        if (versions := [os.stat(file).st_mtime_ns for file in self._files]) != self._versions:
            self._versions = versions
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            context.load_cert_chain(*self._files)
            context.set_alpn_protocols(["http/1.1"])
            self.context = context


class Listener:
    def __init__(self, application: ASGIApp, certificate: Certificate | None) -> None:
        # No access log: a URL may hold a secret, and the id of a public sandbox is one.
        self._config = uvicorn.Config(
            application, http="h11", ws="none", interface="asgi3", log_config=None, log_level="error", access_log=False,
            proxy_headers=False, h11_max_incomplete_event_size=limits.HEAD_BYTES)
        self._certificate, self._state = certificate, ServerState()
        self._connections: dict[Connection, asyncio.Task[None]] = {}

    def _drop(self, connection: Connection) -> None:
        connection.abort()
        del self._connections[connection]

    def _make_room(self) -> None:
        """Connections that never had a request go first, so that a flood of them spares those of the SDKs."""
        idle = [connection for connection in self._connections if not connection.requests and connection.is_open()]
        if len(idle) >= limits.IDLE_CONNECTIONS:
            unused = [connection for connection in idle if not connection.was_used]
            self._drop(min(unused if 2 * len(unused) > len(idle) else idle, key=lambda each: each.last_use))

    async def _accept(self, listening: socket.socket) -> None:
        while True:
            try:
                accepted, _ = await asyncio.get_running_loop().sock_accept(listening)
            except OSError as error:
                log.warning("accept a connection: %s", error)
                await asyncio.sleep(1)
                continue
            self._make_room()
            connection = Connection(accepted, self._config, self._state)
            tls = self._certificate.context if self._certificate else None
            self._connections[connection] = asyncio.create_task(connection.start(tls))
            await asyncio.sleep(0)  # sock_accept() does not yield while connections are queued

    def _maintain(self) -> None:
        for connection in list(self._connections):
            if not connection.requests and (not connection.is_open()
                                            or time.monotonic() > connection.last_use + limits.IDLE_SECONDS):
                self._drop(connection)
        try:
            if self._certificate:
                self._certificate.reload()
        except OSError as error:
            log.warning("reload the certificate: %s; the previous one stays in use", error)

    async def serve(self, listening: socket.socket) -> None:
        """Until SIGTERM or SIGINT. Requests under way then get some time to finish."""
        listening.setblocking(False)
        asyncio.sslproto.SSLProtocol.max_size = _TLS_BUFFER_BYTES
        accepting = asyncio.create_task(self._accept(listening))
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, accepting.cancel)
        while not accepting.done():
            await asyncio.wait([accepting], timeout=1)
            self._maintain()
        with listening, contextlib.suppress(asyncio.CancelledError):
            accepting.result()
        for protocol in list(self._state.connections):
            protocol.shutdown()
        if self._state.tasks:
            await asyncio.wait(self._state.tasks, timeout=limits.SHUTDOWN_SECONDS)
