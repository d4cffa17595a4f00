"""The package's exceptions."""

QUOTE_MAX = 2048


class Error(Exception):
    """The base class. Raised itself for a broken connection or session."""

    def __init__(self, message: str) -> None:
        # Messages quote guests, which must not control a terminal or forge a line of a log.
        super().__init__("".join(c if c.isprintable() else repr(c)[1:-1] for c in message[:2 * QUOTE_MAX]))


class ApiError(Error):
    """The API server refused a request with the HTTP status `status`."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class ConditionError(Error):
    """A claim or snapshot has failed. `reason` is that of its condition Ready, or `Deleted`."""

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class CommandError(Error):
    """A checked command, or the transfer of a file, ended with `exit_code`."""

    def __init__(self, message: str, exit_code: int = 1) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class Timeout(Error):
    """The time limit has passed. For a command, `stdout` and `stderr` hold its output so far."""
    stdout = stderr = b""


class OutputTooLarge(Error):
    """The guest sent more than `limit` bytes."""


def excerpt(output: bytes | bytearray) -> str:
    return output[-QUOTE_MAX:].decode(errors="replace").strip()
