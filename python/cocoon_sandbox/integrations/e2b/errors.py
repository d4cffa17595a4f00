"""The server's error responses, and the status for each exception of the client."""
import errno

from starlette.responses import JSONResponse

from ..._errors import (ApiError, ConditionError, Disturbed, Error, FileError, Paused, SandboxGone, Timeout,
                        Unsupported, printable)

CONNECT_CODES = {
    400: "invalid_argument", 401: "unauthenticated", 403: "permission_denied", 404: "not_found",
    408: "deadline_exceeded", 409: "already_exists", 413: "invalid_argument", 429: "resource_exhausted",
    501: "unimplemented", 502: "unavailable", 503: "unavailable", 504: "deadline_exceeded", 507: "resource_exhausted"}
_FILE_STATUSES: dict[int | None, int] = {
    errno.ENOENT: 404, errno.EEXIST: 409, errno.EACCES: 403, errno.EPERM: 403, errno.ENOSPC: 507, errno.EDQUOT: 507}
_CONDITION_STATUSES = {"PoolNotFound": 404, "InvalidClaim": 400, "TooLarge": 400, "Forbidden": 403, "RegistryOpen": 503,
                       "NetworkPolicyNotInherited": 409}


class Refusal(Exception):
    """A request has failed with the HTTP status `status`. The message is sent, and must hold no credential."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(printable(message))
        self.status = status

    @property
    def connect_code(self) -> str:
        return CONNECT_CODES.get(self.status, "internal")

    def response(self, is_rpc: bool = False) -> JSONResponse:
        return JSONResponse({"code": self.connect_code if is_rpc else self.status, "message": str(self)}, self.status)


def not_supported(what: str, instead: str, status: int = 501) -> Refusal:
    return Refusal(status, f"{what} is not supported by Cocoon; {instead}")


def not_running(cause: object) -> Refusal:
    """For guest calls and ports. The SDKs recognize the status and the words "was not found"."""
    return Refusal(502, f"The sandbox was not found or is not running: {cause}")


def refusal_of(error: Error | Refusal, is_guest_call: bool = False) -> Refusal:
    if isinstance(error, Refusal):
        return error
    if is_guest_call and isinstance(error, SandboxGone | Paused):
        return not_running(error)
    if isinstance(error, ApiError) and error.status == 401:
        return Refusal(401, "the key was revoked or has expired; make another with `cocoon-sandbox-e2b create-key`")
    if isinstance(error, ApiError):
        return Refusal(400 if error.status == 422 else error.status if 400 <= error.status < 500 else 503, str(error))
    if isinstance(error, ConditionError):
        return Refusal(_CONDITION_STATUSES.get(error.reason, 500), str(error))
    if isinstance(error, FileError):
        return Refusal(_FILE_STATUSES.get(error.errno, 400), str(error))
    return Refusal({Paused: 409, Unsupported: 501, Disturbed: 503, Timeout: 504}.get(type(error), 500), str(error))
