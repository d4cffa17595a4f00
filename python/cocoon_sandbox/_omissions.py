"""What a copy leaves out. One entry that fails does not cost the others, so the error is raised at the end."""
import contextlib
import errno
import logging
import os
from collections.abc import Iterator

from ._errors import printable

SPECIAL = "it is a socket, pipe or device"
NAMED_MAX = 1000  # of each kind; the rest is only counted
log = logging.getLogger(__package__)


class Omissions:
    def __init__(self, what: str) -> None:
        self._what, self._skipped, self._failed = what, 0, 0
        self._first: Exception | None = None
        self._notes: list[str] = []

    def skip(self, path: str | os.PathLike[str], reason: str) -> None:
        """For what is never copied. The call still succeeds."""
        self._skipped += 1
        if self._skipped <= NAMED_MAX:
            log.warning("%s", printable(f"{self._what}: {path} is not copied: {reason}"))
        elif self._skipped == NAMED_MAX + 1:
            log.warning("%s: further entries are skipped without a warning", printable(self._what))

    def fail(self, error: Exception) -> None:
        self._first, self._failed = self._first or error, self._failed + 1
        if self._failed <= NAMED_MAX:
            self._notes.append(printable(str(error)))

    @contextlib.contextmanager
    def of(self, path: str | os.PathLike[str]) -> Iterator[None]:
        """An OSError in the block is the failure of that entry. Only a full disk ends the copy."""
        try:
            yield
        except OSError as error:
            named = OSError(error.errno, error.strerror, os.fspath(path)) if error.errno else error
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise named from None
            self.fail(named)

    def add_to(self, error: Exception) -> None:
        """Names the failures in the notes of an error."""
        for note in self._notes[error is self._first:]:
            error.add_note(note)
        if self._failed > NAMED_MAX:
            error.add_note(f"{self._failed - NAMED_MAX} more entries have failed")

    def check(self) -> None:
        if self._first:
            self.add_to(self._first)
            raise self._first
