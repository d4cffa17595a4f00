"""What one replica accepts. The limits of guest calls alone are in the package `envd`.

An ordinary request or a running command reserves about 1.1 MiB. The most expensive ones are a command's input, with 17 MiB
for each MiB, and a list of 20,000 files, with 60 MiB or more."""
import collections
import contextlib
import threading
from collections.abc import AsyncIterator, Iterator, Mapping

from .errors import Refusal

IDLE_CONNECTIONS = 512  # those without one of the requests below; a new one replaces the oldest
# What requests may reserve. The rest of the chart's 1 GiB is for the program, idle connections and kernel buffers.
MEMORY_BYTES, MEMORY_BYTES_PER_NAMESPACE = 640 << 20, 320 << 20
KILL_BYTES = 32 << 20  # by which requests that kill a sandbox or signal a command may exceed both
REQUEST_BYTES = 1 << 20  # for any request: its connection, thread and session, and the windows of a NarrowCall
PORT_REQUESTS, PORT_REQUESTS_PER_SANDBOX = 512, 64  # WebSockets included
PORT_REQUESTS_PER_NAMESPACE = 128  # a node has at least 224 streams for a namespace, and commands need some
VISITS, VISITS_PER_NAMESPACE, VISITS_PER_SANDBOX = 256, 64, 48  # those of the requests to ports that have no token
KEY_REQUESTS = 16  # POST /keys, which anybody can send
UNUSED_TARGETS = 512  # cached clients of sandboxes

HEAD_BYTES = 64 << 10  # the headers of a request, or of a guest's response
BODY_BYTES = 256 << 10  # of a REST request
METADATA_BYTES = 16 << 10  # of a sandbox, as JSON
PAGE_ITEMS = FORKS = 100
LIFETIME_SECONDS = (1 << 31) - 1

BUILDS, BUILDS_PER_NAMESPACE = 64, 24  # that this replica drives
BUILD_BYTES = 3 << 20  # of memory, to drive a build, take an upload or read a log
BUILD_STEPS, BUILD_UPLOADS, TAGS = 500, 128, 64
BUILD_UPLOAD_BYTES = 1 << 30  # of one archive, as it is sent
PLAN_BYTES, KEPT_LOG_BYTES = 128 << 10, 64 << 10  # both go into an annotation
BUILD_SECONDS = 3600  # for the uploads, and again for the steps
BUILD_RECORD_SECONDS = 3 * 3600  # from the request, and again from the start
READY_RECORD_SECONDS = 600  # from a build's success. Later its snapshot has all but the log
LOG_SECONDS = 10  # for a guest to return its log

START_SECONDS = 600  # to create, pause, resume or snapshot
SCHEDULING_SECONDS = 30  # for a sandbox with spec.egress to find a node; the SDKs wait for 60
IDLE_SECONDS = 120  # for a connection's next request; longer than load balancers keep theirs
PORT_SECONDS = 3  # for a guest to begin listening; clients that poll a port may wait for only 5
RECHECK_SECONDS = 30  # between checks that a request under way is still authorized
SHUTDOWN_SECONDS = 20
STALL_SECONDS = 60  # for the next part of a request's body
VISITOR_SECONDS = 60  # for a request without a token to read the buffered end of its response

_STEP_BYTES = 16 << 10  # each reservation takes some memory itself


class Shares:
    """A resource of which all owners together hold at most `total`, and each at most `each`."""

    def __init__(self, what: str, total: int, each: int) -> None:
        self._what, self._total, self._each = what, total, each
        self._held: collections.Counter[str] = collections.Counter()
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def hold(self, owner: str, amount: int = 1, excess: int = 0) -> Iterator[None]:
        """Raises a Refusal with 429 instead of waiting. `excess` raises both limits for this call."""
        with self._lock:
            if self._held[owner] + amount > self._each + excess:
                raise Refusal(429, f"{owner} has reached its limit of {self._each} {self._what}; try again later")
            if self._held.total() + amount > self._total + excess:
                raise Refusal(429, f"the server has reached its limit of {self._total} {self._what}; try again later")
            self._held[owner] += amount
        try:
            yield
        finally:
            with self._lock:
                self._held[owner] -= amount
                if not self._held[owner]:
                    del self._held[owner]


class Allowance:
    """The memory that one request has reserved, until close(). For one thread at a time."""

    def __init__(self, memory: Shares, namespace: str, kills: bool = False) -> None:
        self._memory, self._namespace, self._held = memory, namespace, contextlib.ExitStack()
        self._excess = KILL_BYTES if kills else 0
        self._amounts: collections.Counter[str] = collections.Counter()

    def need(self, purpose: str, size: int) -> None:
        """Raises the reservation for that purpose to at least `size` bytes, or refuses the request."""
        if (missing := size - self._amounts[purpose]) > 0:
            step = max(missing, _STEP_BYTES)
            self._held.enter_context(self._memory.hold(self._namespace, step, self._excess))
            self._amounts[purpose] += step

    def close(self) -> None:
        self._held.close()


def parsed_bytes(data: bytes | bytearray) -> int:
    """The memory for a part of a JSON text, the objects that it becomes, and their copies on the way to a guest."""
    return 12 * len(data) + 200 * sum(map(data.count, b",[{"))


def has_body(headers: Mapping[str, str]) -> bool:
    return "transfer-encoding" in headers or headers.get("content-length", "0") != "0"


async def read_body(chunks: AsyncIterator[bytes], allowance: Allowance, limit: int, remedy: str) -> bytes:
    """Also reserves the memory to parse it."""
    body, needed = bytearray(), 0
    async for chunk in chunks:
        body += chunk
        if len(body) > limit:
            raise Refusal(413, f"the request's body exceeds {limit} bytes; {remedy}")
        needed += parsed_bytes(chunk)
        allowance.need("body", needed)
    return bytes(body)
