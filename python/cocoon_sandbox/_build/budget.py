"""The CPU time and memory of a plan. The limits apply to a whole process, so only the one that planner.py starts
enforces them. Elsewhere the other functions have no effect."""
import collections
import contextlib
import dataclasses
import io
import os
import pathlib
import signal
import sys
import time
from collections.abc import Iterator
from typing import Any, BinaryIO

SECONDS, BYTES = 6.0, 512 << 20
# A large context is not a fault, so the time grows with what the context really holds.
ENTRY_SECONDS = 0.001  # added for each distinct file, directory and link
BYTE_SECONDS = 1 / (1 << 20)  # the time that is not counted for each byte that a copy reads from the disk
FREE_COPIES = 3  # of one file
_CREDIT_SECONDS_MAX = 1  # or the start of an archive could pay for a bomb at its end
_KILL_SECONDS = 1  # after the limit, for a call that Python cannot interrupt


class Exceeded(Exception):
    """The CPU time has run out. Exhausted memory is a MemoryError."""


@dataclasses.dataclass
class _Account:
    end: float | None = None  # in time.process_time()
    place: str = ""
    entries: set[int] = dataclasses.field(default_factory=set)
    copies: collections.Counter[int] = dataclasses.field(default_factory=collections.Counter)


_account = _Account()


def _interrupt(*_: object) -> None:
    raise Exceeded


def _extend(seconds: float) -> None:
    if _account.end is not None:
        _account.end += seconds
        if (remaining := left()) <= 0:  # a timer that is set again before each tick of the kernel never fires
            raise Exceeded
        signal.setitimer(signal.ITIMER_PROF, remaining)
        signal.setitimer(signal.ITIMER_VIRTUAL, remaining + _KILL_SECONDS)


def left() -> float:
    return SECONDS if _account.end is None else _account.end - time.process_time()


@contextlib.contextmanager
def _limited_memory() -> Iterator[None]:
    import resource
    before = soft, hard = resource.getrlimit(resource.RLIMIT_AS)
    with open("/proc/self/statm") as file:
        wanted = int(file.read().split()[0]) * resource.getpagesize() + BYTES
    resource.setrlimit(resource.RLIMIT_AS, (wanted if soft == resource.RLIM_INFINITY else min(wanted, soft), hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_AS, before)


@contextlib.contextmanager
def enforced(seconds: float) -> Iterator[None]:
    """The block gets Exceeded or MemoryError, or else SIGVTALRM ends the process. Windows has no such timers, and only
    Linux limits the memory."""
    with contextlib.ExitStack() as stack:
        if sys.platform == "linux":
            stack.enter_context(_limited_memory())
        if sys.platform != "win32":
            signal.signal(signal.SIGPROF, _interrupt)
            signal.signal(signal.SIGVTALRM, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_UNBLOCK, (signal.SIGPROF, signal.SIGVTALRM))
            for timer in (signal.ITIMER_PROF, signal.ITIMER_VIRTUAL):
                stack.callback(signal.setitimer, timer, 0)
            _account.end = time.process_time()
            _extend(seconds)
        yield


def at(place: str) -> None:
    """Names what the plan works on from now on, for refusal()."""
    _account.place = place


def refusal(has_memory_left: bool) -> str:
    limit = f"{SECONDS:g} s of CPU time" if has_memory_left else f"{BYTES >> 20} MiB of memory"
    return (f"{_account.place or 'the Dockerfile'}: the plan exceeds its budget of {limit}; simplify the patterns and "
            "variables, repeat less, or use COPY and RUN tar for an archive")


def _identity(status: os.stat_result) -> int:
    return status.st_dev << 64 | status.st_ino


def note_entry(status: os.stat_result) -> None:
    if _account.end is not None and (identity := _identity(status)) not in _account.entries:
        _account.entries.add(identity)
        _extend(ENTRY_SECONDS)


class _Copied(io.FileIO):
    """Each read earns credit, which pays for the time between reads. Holes earn none."""

    def __init__(self, path: pathlib.Path) -> None:
        super().__init__(path)
        self._bytes_left, self._credit, self._since = 0, 0.0, time.process_time()
        if _account.end is not None:
            _account.copies[identity := _identity(status := os.fstat(self.fileno()))] += 1
            self._bytes_left = status.st_blocks * 512 if _account.copies[identity] <= FREE_COPIES else 0

    def readinto(self, buffer: Any) -> int:
        count, now = super().readinto(buffer), time.process_time()
        self._bytes_left -= (earning := min(count, self._bytes_left))
        self._credit = min(self._credit + earning * BYTE_SECONDS, _CREDIT_SECONDS_MAX)
        self._credit -= (paid := min(self._credit, now - self._since))
        self._since = now
        _extend(paid)
        return count


def open_for_copy(path: pathlib.Path) -> BinaryIO:
    return io.BufferedReader(_Copied(path))
