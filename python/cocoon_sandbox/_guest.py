"""The way to a sandbox's guest: one link at a time, which is opened on demand and again after each disturbance."""
import copy
import dataclasses
import math
import os
import threading
import time
from concurrent.futures import Future
from secrets import token_hex

from ._api import disturbance
from ._deadline import Deadline, in_background
from ._errors import ApiError, Disturbed, Error, Paused, SandboxGone, Timeout, Unsupported
from ._link import COMMAND, Link
from ._objects import Objects
from ._protocol import records
from ._session import exec_session
from ._waiting import result

VARIABLE = "COCOON_SANDBOX_SESSIONS"
OPEN_SECONDS = 300  # a node waits for an idle guest to resume, and then for its service
RETRY_SECONDS, RETRY_SECONDS_MAX = 0.05, 2.0
RETRY_GROWTH = 1.2  # so a retry follows a guest's return within about a fifth of the time that it was away
UNSUPPORTED_SECONDS = 60  # the guest may move to a newer node


def uses_sessions(wanted: bool | None) -> bool:
    if wanted is not None:
        return wanted
    if (value := os.environ.get(VARIABLE) or "1") not in ("0", "1"):
        raise ValueError(f"{VARIABLE} must be 0 or 1, not {value!r}")
    return value == "1"


@dataclasses.dataclass(frozen=True)
class Connection:
    """`history` is that of Objects, as of the link's run of the VM."""
    link: Link
    number: int
    history: Future[object]


class Guest:
    def __init__(self, objects: Objects, has_sessions: bool) -> None:
        self.objects, self.has_sessions = objects, has_sessions
        self._reset()

    def _reset(self) -> None:
        self._pid, self._client, self._lock = os.getpid(), token_hex(16), threading.Lock()
        self._opening: Future[Connection] | None = None
        self._last: Connection | None = None
        self._attempts, self._attempted, self._delay = 0, -math.inf, RETRY_SECONDS

    async def connect(self, deadline: Deadline, outlasts_pause: bool) -> Connection:
        self.objects.check_not_deleted(deadline.what)
        if not self.has_sessions:
            raise Unsupported(f"{deadline.what}: this needs a session, and sessions=False or {VARIABLE}=0 has turned those off")
        with deadline.waiting(self.objects.silence):
            while True:
                deadline.step()
                try:
                    return await result(self._current(), deadline)
                except Timeout:
                    raise
                except Error as error:
                    if isinstance(error, SandboxGone):
                        raise self.objects.gone(deadline.what, error.reason) from None
                    if not isinstance(error, Disturbed) and not (outlasts_pause and isinstance(error, Paused)):
                        own = copy.copy(error)  # other calls have got the same one
                        own.args = (f"{deadline.what}: {error}",)
                        raise own from None
                    deadline.state = disturbance(error)

    def hurry(self) -> None:
        """The guest is back, so the next attempt need not wait."""
        self._delay = RETRY_SECONDS

    def disconnect(self) -> None:
        """Running calls reconnect."""
        if self._last and self._pid == os.getpid():
            self._last.link.close()

    def _current(self) -> Future[Connection]:
        if self._pid != os.getpid():
            self._reset()
        with self._lock:
            if self._opening is None or self._is_over(self._opening):
                self._opening = in_background(self._open)
            return self._opening

    def _is_over(self, opening: Future[Connection]) -> bool:
        if not opening.done():
            return False
        if isinstance(opening.exception(), Unsupported):
            return time.monotonic() > self._attempted + UNSUPPORTED_SECONDS
        return opening.exception() is not None or opening.result().link.is_closed

    def _open(self) -> Connection:
        """Only one runs at a time."""
        while (left := self._attempted + self._delay - time.monotonic()) > 0:
            time.sleep(min(left, RETRY_SECONDS))
        self._attempts, self._attempted = self._attempts + 1, time.monotonic()
        objects, last, deadline = self.objects, self._last, Deadline("connect", OPEN_SECONDS, is_announced=False)
        hello = records([("owner", objects.set_uid), ("client", self._client), ("session", self._attempts),
                         ("previous", last.number if last else 0)])
        try:
            link = Link(exec_session(objects, COMMAND, deadline), hello, deadline)
        except (Disturbed, ApiError, Timeout) as error:
            self._delay = min(RETRY_GROWTH * self._delay, RETRY_SECONDS_MAX)
            raise objects.diagnose(error, deadline.what) from None
        history = last.history if last and last.link.run == link.run else in_background(objects.history)
        self._last, self._delay = Connection(link, self._attempts, history), RETRY_SECONDS
        return self._last
