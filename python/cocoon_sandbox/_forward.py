"""A local TCP port that leads to a guest. Each connection has a thread and a session."""
import contextlib
import logging
import selectors
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator

from ._errors import ApiError, Disturbed, Error, excerpt
from ._objects import TIMEOUT, Objects
from ._session import PING_SECONDS, Session, sandbox_session
from ._streams import CHUNK_BYTES
from ._values import integer

CONNECTIONS_MAX = 64
# A close looks like a half-close. After either, the connection ends when the guest has been silent for so long.
LINGER_SECONDS = 60
UNTOLD_LINGER_SECONDS = 2  # with a node of 0.8.0, which cannot tell the guest
DATA = 0
log = logging.getLogger(__package__)


def relay(local: socket.socket, session: Session) -> None:
    greeted: set[int] = set()
    is_reading, last_use = True, time.monotonic()
    linger = LINGER_SECONDS if session.can_end else UNTOLD_LINGER_SECONDS
    while not session.has_ended and (is_reading or time.monotonic() < last_use + linger):
        if session.wait(PING_SECONDS if is_reading else UNTOLD_LINGER_SECONDS, local if is_reading and session.can_send else None):
            if data := local.recv(CHUNK_BYTES):
                session.send(data)
            elif session.can_end:
                session.end()
            is_reading, last_use = bool(data), time.monotonic()
        local.send(b"")  # fails after forward() has ended, also if the guest reads nothing
        for channel, data in session.exchange():
            if channel not in greeted:
                greeted.add(channel)
                data = data[2:]  # the port's number
            if data and channel != DATA:
                raise Error(excerpt(data))
            local.sendall(data)
            last_use = time.monotonic()
    if session.can_end and not session.has_ended:
        raise Error(f"a forwarded connection was reset: its client had closed it, and the guest was silent for {linger} s")


class _Forwarder:
    def __init__(self, connect: Callable[[], Session]) -> None:
        self._connect = connect
        self._connections: set[socket.socket] = set()

    def accept(self, listener: socket.socket, stop: socket.socket) -> None:
        """Until `stop` is readable. Then it ends the connections."""
        listener.setblocking(False)
        with selectors.DefaultSelector() as selector:
            selector.register(listener, selectors.EVENT_READ)
            selector.register(stop, selectors.EVENT_READ)
            while all(key.fileobj is not stop for key, _ in selector.select()):
                local = None
                if len(self._connections) < CONNECTIONS_MAX:
                    with contextlib.suppress(OSError):
                        local = listener.accept()[0]
                if local:
                    self._connections.add(local)
                    threading.Thread(target=self._serve, args=[local], daemon=True).start()
                else:
                    time.sleep(0.05)
        for local in self._connections.copy():
            with contextlib.suppress(OSError):
                local.shutdown(socket.SHUT_RDWR)

    def _serve(self, local: socket.socket) -> None:
        with local, contextlib.suppress(OSError):
            try:
                local.setblocking(True)
                local.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with contextlib.closing(self._connect()) as session:
                    relay(local, session)
            except Error as error:
                log.warning("%s", error)
                # A reset, so that a truncated response does not look complete.
                local.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            finally:
                self._connections.discard(local)


def port_session(objects: Objects, port: int, timeout: float) -> Session:
    """Waits for a guest that is moving, and wakes an idle one."""
    deadline = objects.deadline(f"forward port {port}", timeout)
    with deadline.waiting(objects.silence):
        while True:
            try:
                return sandbox_session(objects, "portforward", [("ports", str(port))], deadline)
            except (ApiError, Disturbed) as error:
                objects.await_retry(error, deadline)


def forward(objects: Objects, port: int | str, local_port: int | str | None) -> contextlib.AbstractContextManager[int]:
    port = integer("port", port, 1, 65535)
    objects.check_not_deleted(objects.deadline(f"forward port {port}", None).what)
    return _listen(lambda: port_session(objects, port, TIMEOUT), integer("local_port", local_port or 0, 0, 65535))


@contextlib.contextmanager
def _listen(connect: Callable[[], Session], local_port: int) -> Iterator[int]:
    stop, stopper = socket.socketpair()
    with stop, stopper, socket.create_server(("127.0.0.1", local_port)) as listener:
        thread = threading.Thread(target=_Forwarder(connect).accept, args=[listener, stop], daemon=True)
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            stopper.send(b"\0")
            thread.join()
            with contextlib.suppress(OSError):  # a forked process would keep the port open with its copy of the socket
                listener.shutdown(socket.SHUT_RDWR)
