"""A connection's transport, with small buffers, joined writes, and a close that waits for a slow reader."""
import asyncio
import fcntl
import socket
import sys
from typing import Any

POLL_SECONDS = 0.2  # no event says that all buffers are empty
_BUFFER_BYTES = 16 << 10
_SOCKET_BYTES = 64 << 10
_SIOCOUTQNSD = 0x894B  # Linux: the number of bytes that a socket has not sent
# A Python that was built with old Linux headers, such as conda-forge's, lacks the name.
_TCP_NOTSENT_LOWAT = getattr(socket, "TCP_NOTSENT_LOWAT", 25)


class Transport:
    """Stands in for `inner`, which is asyncio's transport for the socket, or for TLS on top of that."""

    def __init__(self, inner: Any, accepted: socket.socket) -> None:
        self._inner, self._socket, self._loop = inner, accepted, asyncio.get_running_loop()
        self._lowest = inner._ssl_protocol._transport if inner.get_extra_info("sslcontext") else inner
        self._pending, self._is_closing = bytearray(), False
        self._lowest.max_size = _SOCKET_BYTES  # of one read
        for layer in (inner, self._lowest):
            layer.set_write_buffer_limits(_BUFFER_BYTES)
        if hasattr(inner, "set_read_buffer_limits"):
            inner.set_read_buffer_limits(_SOCKET_BYTES)
        accepted.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, _SOCKET_BYTES)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def write(self, data: bytes) -> None:
        """The small writes of one turn of the event loop become one packet."""
        if not self._pending:
            self._loop.call_soon(self._write_pending)
        self._pending += data
        if len(self._pending) >= _BUFFER_BYTES:
            self._write_pending()

    def _write_pending(self) -> None:
        data, self._pending = self._pending, bytearray()
        if data and not self._inner.is_closing():
            self._inner.write(data)

    def flush(self) -> bool:
        """Returns whether nothing is left to send. TLS holds data back only while the layer below it has some.
        The kernel's buffer counts, because the kernel discards that some minutes after a close."""
        self._write_pending()
        try:
            self._socket.getpeername()
            in_kernel = sys.platform == "linux" and any(fcntl.ioctl(self._socket, _SIOCOUTQNSD, bytes(4)))
        except OSError:
            return True  # the connection has ended
        return not in_kernel and not self._lowest.get_write_buffer_size()

    def is_closing(self) -> bool:
        return self._is_closing or bool(self._inner.is_closing())

    def close(self) -> None:
        """It has no time limit, unlike that of TLS. The listener aborts a connection that no request holds."""
        self._is_closing = True
        if not self.flush():
            self._loop.call_later(POLL_SECONDS, self.close)
        elif not self._inner.is_closing():
            self._inner.close()

    def abort(self) -> None:
        self._write_pending()
        self._inner.abort()
