"""The package's exceptions."""
import contextlib
import errno
import os
from collections.abc import Iterator

QUOTE_MAX = 2048
OUT_OF_MEMORY = "the sandbox ran out of memory, and its kernel killed a process of this command"
# Linux's numbers, where other systems have their own.
ERRNOS = {11: errno.EAGAIN, 36: errno.ENAMETOOLONG, 38: errno.ENOSYS, 39: errno.ENOTEMPTY, 40: errno.ELOOP, 122: errno.EDQUOT}


def printable(text: str) -> str:
    """Messages quote guests and other users, who must not control a terminal or forge a line of a log."""
    return "".join(c if c.isprintable() else repr(c)[1:-1] for c in text[:2 * QUOTE_MAX])


class Error(Exception):
    """The base class of the errors of this package."""

    def __init__(self, message: str) -> None:
        super().__init__(printable(message))


class Disturbed(Error):
    """A connection or session has failed, and a later one may work.
    If the sandbox's status was read, `reason` is from there, and `is_ordinary` says that it is on its way back."""
    reason, is_ordinary = "", False


class Paused(Error):
    """The sandbox is paused, so the call has done nothing. Its host may have paused it for lack of space; see
    docs/reference/capacity.md#a-full-disk."""


class Unsupported(Error):
    """The call needs a session with cocoon-guest, which this sandbox does not have, or a newer operator or node.

    rename() and watch() raise it in an old guest. It is also raised if an outdated cluster
    ignores `credentials`, `domains` or `mounts`."""


class CommandLost(Error):
    """The guest has lost a command that may have run. `stdout` and `stderr` hold its output so far."""
    stdout = stderr = b""


class ApiError(Error):
    """The API server refused a request with the HTTP status `status`, or the client refused the value of a field
    before sending it (422)."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status
        self._fields: list[str] = []  # of the request, which the API server names as the causes


class NameTaken(ApiError):
    """Another sandbox, or another snapshot, has the name that was asked for. It is left as it is. `status` is 409."""

    def __init__(self, message: str) -> None:
        super().__init__(message, 409)


class FieldValueError(ApiError, ValueError):
    """The client refused the value of a field before sending it, or the operator refused that of a copy. `status` is 422."""


class FieldTypeError(ApiError, TypeError):
    """The client refused the type of a field before sending it. `status` is 422."""


@contextlib.contextmanager
def validating_fields() -> Iterator[None]:
    """For checks that anticipate the API server's. Callers get an ApiError whichever of the two refuses a field."""
    try:
        yield
    except ValueError as error:
        raise FieldValueError(str(error), 422) from None
    except TypeError as error:
        raise FieldTypeError(str(error), 422) from None


class ConditionError(Error):
    """A claim, a snapshot, a rollback, a reboot or a change of the domain list has failed. `reason` is that of its
    status, or `Deleted`, `Superseded` or `NoGuest`.

    The cause may be a missing pool or Secret; see docs/reference/conditions.md#cocoonclaim. A fork has the reason
    `DiskFull` if it does not fit on its host, and `VMStopped` if its VM stopped before it was ready."""

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class SandboxGone(ApiError, ConditionError):
    """The sandbox was deleted, has reached its time limit or never existed. A later sandbox of the same name is another
    one. `status` is 404."""

    def __init__(self, message: str, reason: str = "Deleted") -> None:
        super().__init__(message, 404)
        self.reason = reason


class CommandError(Error):
    """A checked command, or the transfer of a file, ended with `exit_code`, or start() could not run the program.
    `out_of_memory` is that of Result."""
    stdout = stderr = b""
    out_of_memory = False

    def __init__(self, message: str, exit_code: int = 1) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class FileError(CommandError, OSError):
    """A file operation in the guest has failed with `errno`. It is also the matching built-in, such as
    FileNotFoundError, PermissionError, IsADirectoryError or NotADirectoryError."""

    def __str__(self) -> str:
        return str(self.args[0])

    def __reduce__(self) -> tuple[object, ...]:
        return file_error, (str(self), self.errno, self.filename)


FILE_ERRORS: dict[type, type] = {
    kind: type(kind.__name__, (FileError, kind), {})
    for kind in (FileNotFoundError, FileExistsError, PermissionError, IsADirectoryError, NotADirectoryError)}


def file_error(message: str, number: int, path: str) -> FileError:
    error: FileError = FILE_ERRORS.get(type(OSError(number, "")), FileError)(message)
    error.errno, error.strerror, error.filename = number, os.strerror(number), path
    return error


def local_errno(number: int) -> int:
    return ERRNOS.get(number, number)


class BuildError(Error):
    """A build was refused, or has failed. `step` is the number of the failed step in its log, or 0.
    With `keep_failed`, `sandbox` is the name of the guest that was kept."""
    sandbox: str | None = None

    def __init__(self, message: str, step: int = 0) -> None:
        super().__init__(message)
        self.step = step


class Timeout(Error):
    """The time limit has passed, and the message says what the call was waiting for. For a command, `stdout` and
    `stderr` hold its output so far."""
    stdout = stderr = b""


class OutputTooLarge(Error):
    """The guest sent more than `limit` bytes. `stdout` and `stderr` hold what was kept."""
    stdout = stderr = b""


def excerpt(output: bytes | bytearray) -> str:
    return output[-QUOTE_MAX:].decode(errors="replace").strip()
