"""Tells the user what calls are waiting for: a warning in the log, and on a terminal a line of progress.
One thread serves all calls, and runs only while one of them waits."""
import contextlib
import dataclasses
import logging
import math
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator

from ._errors import printable

# Seconds until a warning: for an obstacle, for ordinary progress, and for a transfer.
OBSTACLE, ORDINARY, TRANSFER = 5.0, 60.0, math.inf
PROGRESS_SECONDS = 2.0  # shorter waits are not shown
TICK_SECONDS = 0.25
log = logging.getLogger(__package__)


@dataclasses.dataclass(frozen=True)
class Wait:
    """What a call waits for. It is warned of each `reason` once, after `patience` seconds. `text` is only displayed."""
    reason: str
    text: str
    patience: float = OBSTACLE


def has_terminal() -> bool:
    """Not if the log's level hides warnings, or a notebook or full-screen program has replaced sys.stderr."""
    try:
        return (sys.stderr is sys.__stderr__ and sys.stderr is not None and sys.stderr.isatty()
                and os.environ.get("TERM") != "dumb" and log.isEnabledFor(logging.WARNING))
    except ValueError:  # it is closed
        return False


class Notices:
    """Those of one call, which `what` names."""

    def __init__(self, what: str) -> None:
        self._what = what
        self._warned: set[str] = set()

    @contextlib.contextmanager
    def about(self, find: Callable[[], Wait | None]) -> Iterator[None]:
        """During the block, another thread polls `find`, which must not block."""
        watch, board = _Watch(self._what, find, self._warned), _board
        board.add(watch)
        try:
            yield
        finally:
            board.remove(watch)


class _Watch:
    def __init__(self, what: str, find: Callable[[], Wait | None], warned: set[str]) -> None:
        self.what, self._find, self._warned, self.patience = what, find, warned, 0.0
        self._since: dict[float, float] = {}  # by patience

    def poll(self, now: float) -> tuple[str, str]:
        """The warning that is due and the line of progress. Each may be empty."""
        if (wait := self._find()) is None:
            self._since.clear()
            return "", ""
        self._since = {patience: since for patience, since in self._since.items() if patience >= wait.patience}
        waited, self.patience = now - self._since.setdefault(wait.patience, now), wait.patience
        if waited >= wait.patience and wait.reason not in self._warned:
            self._warned.add(wait.reason)
            return f"{self.what}: still waiting: {wait.text}", ""
        is_shown = waited >= PROGRESS_SECONDS and wait.patience != OBSTACLE
        return "", f"{self.what}: {wait.text}" if is_shown else ""


class _Board:
    def __init__(self) -> None:
        self._lock = threading.RLock()  # a signal handler may call delete()
        self._lines: dict[_Watch, str] = {}
        self._has_thread, self._drawn = False, ""

    def add(self, watch: _Watch) -> None:
        with self._lock:
            self._lines[watch] = ""
            if not self._has_thread:
                # Python refuses new threads while it exits, and delete() must work in an exit handler.
                with contextlib.suppress(RuntimeError):
                    threading.Thread(target=self._serve, name="cocoon-sandbox notices", daemon=True).start()
                    self._has_thread = True

    def remove(self, watch: _Watch) -> None:
        """Erases its line at once, so that the caller's next output starts on a clean one."""
        with self._lock:
            if self._lines.pop(watch):
                self._draw("")

    def _serve(self) -> None:
        while True:
            time.sleep(TICK_SECONDS)
            with self._lock:
                if not self._lines:
                    self._has_thread = False
                    return
                warnings = self._poll()
            for warning in warnings:
                log.warning("%s", printable(warning))

    def _poll(self) -> list[str]:
        warnings = []
        for watch in list(self._lines):
            warning, self._lines[watch] = watch.poll(time.monotonic())
            warnings += [warning] if warning else []
        # For each call, the figures of a transfer say more than its status does.
        lines = {watch.what: line for watch, line in sorted(self._lines.items(), key=lambda item: item[0].patience)
                 if line}
        first = next(iter(lines.values()), "") + (f" (and {len(lines) - 1} more)" if len(lines) > 1 else "")
        self._draw(first if has_terminal() and not warnings else "")
        return warnings

    def _draw(self, line: str) -> None:
        if line or self._drawn:
            with contextlib.suppress(OSError, ValueError):
                # A line that wraps could not be redrawn. Its end has the news.
                width = max(os.get_terminal_size(2).columns or 80, 20) - 1
                line = printable(line).encode("ascii", "replace").decode()
                line = line if len(line) <= width else "..." + line[3 - width:]
                if line != self._drawn:
                    os.write(2, f"\r{' ' * len(self._drawn)}\r{line}".encode())
                self._drawn = line


_board = _Board()


def _forget_parent() -> None:
    global _board
    _board = _Board()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_parent)
