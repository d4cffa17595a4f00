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


def in_background(call: Callable[[], T]) -> Future[T]:
    """Unlike an executor's thread, this one does not delay the exit of the program."""
    future: Future[T] = Future()

    def work() -> None:
        try:
            future.set_result(call())
        except Exception as error:
            future.set_exception(error)
    threading.Thread(target=work, daemon=True).start()
    return future


class Deadline:
    """The limit of one operation. `what` names the operation in errors."""

    def __init__(self, what: str, seconds: float | None) -> None:
        if seconds is not None and not seconds > 0:
            raise ValueError(f"timeout must be positive or None, not {seconds}")
        self.what, self._seconds = what, seconds
        self._end = time.monotonic() + (seconds or math.inf)

    def step(self, state: str = "") -> float:
        """Seconds for which the next call may block. Raises Timeout, quoting `state`, when none are left."""
        left = self._end - time.monotonic()
        if left <= 0:
            raise Timeout(f"{self.what}: timed out after {self._seconds:g} s" + (f": {state}" if state else ""))
        return min(left, STEP_SECONDS)

    def result(self, future: Future[T]) -> T:
        while not future.done():
            wait([future], self.step("no response from the API server"))
        return future.result()
