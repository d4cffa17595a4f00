"""A sandbox as the backend of a deep agent: create_deep_agent(backend=CocoonBackend(box))."""
import errno
import posixpath

from deepagents.backends.protocol import ExecuteResponse, FileDownloadResponse, FileUploadResponse, WriteResult
from deepagents.backends.sandbox import BaseSandbox

from .. import FileError, OutputTooLarge, Sandbox, Timeout
from .._values import Duration
from ._output import with_memory_note

OUTPUT_BYTES = 2 << 20
TIMED_OUT = 124
FILE_ERRORS: dict[int | None, str] = {
    errno.ENOENT: "file_not_found", errno.EACCES: "permission_denied", errno.EPERM: "permission_denied", errno.EROFS: "permission_denied",
    errno.EISDIR: "is_directory", errno.ENOTDIR: "invalid_path", errno.ENAMETOOLONG: "invalid_path", errno.ELOOP: "invalid_path"}


def _absolute(path: str) -> str:
    if not posixpath.isabs(path):
        raise ValueError(f"{path!r} is not absolute")
    return path


def _not_absolute(path: str) -> WriteResult:
    return WriteResult(error=f"Failed to write file '{path}': invalid_path; use an absolute one such as /tmp/notes.txt")


def _code(error: Exception) -> str:
    if isinstance(error, FileError):
        return FILE_ERRORS.get(error.errno, str(error))
    return "invalid_path" if isinstance(error, ValueError) else str(error)


class CocoonBackend(BaseSandbox):
    """The caller still owns `box`, whose image needs python3. `timeout` is for commands that name none."""

    def __init__(self, box: Sandbox, *, user: str | int | None = None, timeout: Duration | None = 1800) -> None:
        self._box, self._user, self._timeout = box, user, timeout

    @property
    def id(self) -> str:
        return self._box.name

    def execute(self, command: str, *, timeout: int | None = None) -> ExecuteResponse:
        """A timeout of 0 is no limit."""
        seconds = self._timeout if timeout is None else timeout
        try:
            done = self._box.shell(f"exec 2>&1; {command}", user=self._user, timeout=seconds or None, limit=OUTPUT_BYTES, truncate=True)
        except Timeout as error:
            return ExecuteResponse(f"{error.stdout.decode(errors='replace')}\n{error}", TIMED_OUT)
        return ExecuteResponse(with_memory_note(done.stdout + done.stderr, done), done.exit_code, done.truncated)

    def write(self, file_path: str, content: str) -> WriteResult:
        """The base class would create a directory such as `~` before the upload refuses the path."""
        return super().write(file_path, content) if posixpath.isabs(file_path) else _not_absolute(file_path)

    async def awrite(self, file_path: str, content: str) -> WriteResult:
        """As write()."""
        return await super().awrite(file_path, content) if posixpath.isabs(file_path) else _not_absolute(file_path)

    def upload_files(self, files: list[tuple[str, bytes]]) -> list[FileUploadResponse]:
        return [self._upload(path, content) for path, content in files]

    def download_files(self, paths: list[str]) -> list[FileDownloadResponse]:
        return [self._download(path) for path in paths]

    def _upload(self, path: str, content: bytes) -> FileUploadResponse:
        try:
            self._box.write(_absolute(path), content, in_place=True, user=self._user)
        except (FileError, ValueError) as error:
            return FileUploadResponse(path, error=_code(error))
        return FileUploadResponse(path)

    def _download(self, path: str) -> FileDownloadResponse:
        try:
            return FileDownloadResponse(path, self._box.read(_absolute(path), user=self._user))
        except (FileError, OutputTooLarge, ValueError) as error:
            return FileDownloadResponse(path, error=_code(error))
