"""Time limits, also for calls that take none, and what each call is waiting for."""
import contextlib
import math
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from typing import TypeVar

from ._errors import Timeout
from ._notices import Notices, Wait
from ._values import Duration, duration

T = TypeVar("T")
STEP_SECONDS = 60
STOP_SECONDS = 30  # to kill a command
NO_RESPONSE = Wait("NoResponse", "no response from the API server")


class DefaultTimeout(int):
    """Seconds that the caller has not chosen. They start again while a transfer makes progress."""


def in_background(call: Callable[[], T], delays_exit: bool = False) -> Future[T]:
    """Unlike an executor's thread, this one need not delay the exit of the program."""
    future: Future[T] = Future()

    def work() -> None:
        try:
            future.set_result(call())
        except BaseException as error:
            future.set_exception(error)
    threading.Thread(target=work, daemon=not delays_exit).start()
    return future


class Deadline:
    """The limit of one operation, which `what` names in messages. Inside waiting(), `state` says what it waits for.
    `outcome` tells the user what remains if the operation is interrupted or times out now.
    One that is not `is_announced` is part of another operation, which informs the user."""

    def __init__(self, what: str, timeout: Duration | None, is_announced: bool = True) -> None:
        self.what, self._seconds, self._is_announced = what, duration("timeout", timeout), is_announced
        self.notices = Notices(what)
        self.state: Wait | None = None
        self.outcome = ""
        self.is_default = isinstance(timeout, DefaultTimeout)
        self.is_transfer = False  # the call may renew it, so the guest must not enforce it
        self._end, self._is_cancelled = time.monotonic() + self._seconds, False

    def left(self) -> float:
        return -math.inf if self._is_cancelled else self._end - time.monotonic()

    def renew(self) -> None:
        """A transfer has made progress. Any thread may call it."""
        if self.is_default and self.left() > 0:
            self._end = time.monotonic() + self._seconds

    def cancel(self) -> None:
        self._is_cancelled = True

    @contextlib.contextmanager
    def waiting(self, first: Wait) -> Iterator[None]:
        """The block may update `state`. An enclosing block knows more about the cause, so its state stays."""
        if self.state:
            yield
            return
        self.state = first
        try:
            with self.notices.about(lambda: self.state) if self._is_announced else contextlib.nullcontext():
                yield
        finally:
            self.state = None

    @contextlib.contextmanager
    def requesting(self, outcome: str) -> Iterator[None]:
        """For a write that stays in force after an interrupt or a timeout, as the sentence `outcome` says."""
        self.outcome = f"The request may have reached the cluster. If it has: {outcome}"
        self.step()  # after a cancellation that has reported no outcome, nothing is sent
        yield
        self.outcome = outcome

    def expired(self) -> Timeout:
        cause = f": {self.state.text}" if self.state else "; if it needs longer, pass a larger timeout"
        return Timeout(f"{self.what}: timed out after {self._seconds:g} s{cause}{self.outcome and '. '}{self.outcome}")

    def step(self) -> float:
        """Seconds for which the next call may block. Raises Timeout, quoting `state`, when none are left."""
        if (left := self.left()) <= 0:
            raise self.expired()
        return min(left, STEP_SECONDS)

    def result(self, future: Future[T]) -> T:
        """Of a request to the API server."""
        with self.waiting(NO_RESPONSE):
            while not future.done():
                wait([future], self.step())
        return future.result()
