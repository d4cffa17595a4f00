"""Time limits, also for calls that take none."""
import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import TypeVar

from ._errors import Timeout

T = TypeVar("T")
STEP_SECONDS = 60
STOP_SECONDS = 30  # to kill a command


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
    """The limit of one operation. `what` names the operation in errors, and `state` what it waits for."""

    def __init__(self, what: str, seconds: float | None) -> None:
        if seconds is not None and not seconds > 0:
            raise ValueError(f"timeout must be positive or None, not {seconds}")
        self.what, self.state, self._seconds = what, "", seconds or math.inf
        self._end = time.monotonic() + self._seconds

    def left(self) -> float:
        return self._end - time.monotonic()

    def cancel(self) -> None:
        self._end = -math.inf

    def expired(self, state: str = "") -> Timeout:
        state = self.state or state
        return Timeout(f"{self.what}: timed out after {self._seconds:g} s" + (f": {state}" if state else ""))

    def step(self, state: str = "") -> float:
        """Seconds for which the next call may block. Raises Timeout, quoting `state`, when none are left."""
        if (left := self.left()) <= 0:
            raise self.expired(state)
        return min(left, STEP_SECONDS)

    def result(self, future: Future[T]) -> T:
        while not future.done():
            wait([future], self.step("no response from the API server"))
        return future.result()
