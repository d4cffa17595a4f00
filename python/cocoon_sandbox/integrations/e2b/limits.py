"""What one replica accepts. The limits of guest calls alone are in the package `envd`."""
import collections
import contextlib
from collections.abc import Iterator

from starlette.requests import Request

from .errors import Refusal

BODY_BYTES = 1 << 20  # of a REST request
STALL_SECONDS = 60  # for the next part of a request's body


class Shares:
    """A resource of which all owners together hold at most `total`, and each at most `each`. For one thread."""

    def __init__(self, what: str, total: int, each: int) -> None:
        self._what, self._total, self._each = what, total, each
        self._held: collections.Counter[str] = collections.Counter()

    @contextlib.contextmanager
    def hold(self, owner: str, amount: int = 1) -> Iterator[None]:
        """Raises a Refusal with 429 instead of waiting."""
        if self._held[owner] + amount > self._each:
            raise Refusal(429, f"{owner} has reached its limit of {self._each} {self._what}; try again later")
        if self._held.total() + amount > self._total:
            raise Refusal(429, f"the server has reached its limit of {self._total} {self._what}; try again later")
        self._held[owner] += amount
        try:
            yield
        finally:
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
