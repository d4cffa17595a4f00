"""What one replica accepts. The limits of guest calls alone are in the package `envd`."""
import collections
import contextlib
import threading
from collections.abc import Iterator

from starlette.requests import Request

from .errors import Refusal

IDLE_CONNECTIONS = 512  # those without one of the requests below; a new one replaces the oldest
REQUESTS, REQUESTS_PER_NAMESPACE = 1024, 512  # under way with a key or an access token
PORT_REQUESTS, PORT_REQUESTS_PER_SANDBOX = 512, 64  # WebSockets included
PORT_REQUESTS_PER_NAMESPACE = 128  # a node has 224 streams for a namespace, and commands need some
KEY_REQUESTS = 16  # POST /keys, which anybody can send
UNUSED_TARGETS = 512  # cached clients of sandboxes

HEAD_BYTES = 64 << 10  # the headers of a request, or of a guest's response
BODY_BYTES = 256 << 10  # of a REST request
METADATA_BYTES = 16 << 10  # of a sandbox, as JSON
PAGE_ITEMS = FORKS = 100
LIFETIME_SECONDS = (1 << 31) - 1

START_SECONDS = 600  # to create, pause, resume or snapshot
IDLE_SECONDS = 120  # for a connection's next request; longer than load balancers keep theirs
RECHECK_SECONDS = 30  # between checks that a request under way is still authorized
SHUTDOWN_SECONDS = 20
STALL_SECONDS = 60  # for the next part of a request's body


class Shares:
    """A resource of which all owners together hold at most `total`, and each at most `each`."""

    def __init__(self, what: str, total: int, each: int) -> None:
        self._what, self._total, self._each = what, total, each
        self._held: collections.Counter[str] = collections.Counter()
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def hold(self, owner: str, amount: int = 1) -> Iterator[None]:
        """Raises a Refusal with 429 instead of waiting."""
        with self._lock:
            if self._held[owner] + amount > self._each:
                raise Refusal(429, f"{owner} has reached its limit of {self._each} {self._what}; try again later")
            if self._held.total() + amount > self._total:
                raise Refusal(429, f"the server has reached its limit of {self._total} {self._what}; try again later")
            self._held[owner] += amount
        try:
            yield
        finally:
            with self._lock:
                self._held[owner] -= amount
                if not self._held[owner]:
                    del self._held[owner]


async def read_body(request: Request, limit: int = BODY_BYTES) -> bytes:
    body = bytearray()
    async for chunk in request.stream():
        body += chunk
        if len(body) > limit:
            raise Refusal(413, f"the request's body exceeds {limit} bytes")
    return bytes(body)
