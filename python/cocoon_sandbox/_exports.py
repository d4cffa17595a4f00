"""The calls of a sandbox that compare it with its image, and make a new image of it. Both only read, so one that the
guest has lost is started again."""
import builtins
import contextlib
import errno
import itertools
import logging
import posixpath

from ._call import repeating
from ._changes import Change, parse_changes
from ._deadline import Deadline
from ._errors import FileError, Unsupported, file_error
from ._execute import run_tool
from ._guest import Guest
from ._image_archive import ImageArchive, image_name
from ._image_settings import RECORD_BYTES_MAX, image_settings, public_variables
from ._notices import TRANSFER, Wait
from ._objects import TIMEOUT
from ._paths import Path, expand, guest_path, local_path
from ._results import parse_entries
from ._streams import MESSAGE_BYTES_MAX, Collector, Sink
from ._values import Duration, Size, byte_limit
from ._waiting import offload

_LINUX_ENOTSUP = 95
log = logging.getLogger(__package__)


async def _read_disks(guest: Guest, deadline: Deadline, tool: str, path: str = "/", limit: int = RECORD_BYTES_MAX,
                      sink: Sink | None = None) -> bytes:
    collector = Collector(deadline.what, limit, on_stdout=sink, stderr_limit=MESSAGE_BYTES_MAX)

    def progress() -> Wait | None:
        return Wait("Transfer", f"{collector.received / (1 << 20):.1f} MiB", TRANSFER) if sink else None
    try:
        with deadline.notices.about(progress):
            return await run_tool(guest, deadline, collector, tool, path, 0)
    except FileError as error:
        if error.errno == errno.ENOSYS:
            raise Unsupported(f"{deadline.what}: this needs a guest that a node of 0.8.0 or later has booted; use a new "
                              "sandbox from an image, and copy files out of this one with download() or kubectl cp") from None
        if error.errno == _LINUX_ENOTSUP:
            raise Unsupported(f"{deadline.what}: this needs a plain image, and the sandbox's has its own kernel; copy "
                              "files out of it with download() or kubectl cp") from None
        if error.errno == errno.ENAMETOOLONG:
            raise file_error(f"{error}; remove that directory, or move its contents further up", errno.ENAMETOOLONG, path) from None
        raise


async def _changes_in_old_guest(guest: Guest, deadline: Deadline, top: str, limit: int) -> bytes:
    """A guest of 0.8.0 lists nothing on the way to `top`, and takes a link there for its target."""
    output = await _read_disks(guest, deadline, "changes", top, limit)
    with contextlib.suppress(FileError):
        for path in itertools.accumulate(f"/{name}" for name in top.split("/") if name):
            entries = parse_entries(deadline.what, await _read_disks(guest, deadline, "lstat", path))
            if any(entry.is_symlink or (path != top and not entry.is_dir) for entry in entries):
                log.warning("%s: %r is a link or file on the way, where a guest that 0.8.0 has booted can miss a change; "
                            'list the changes of "/" instead', deadline.what, path)
                break
    return output


class Exports:
    _guest: Guest

    async def changes(self, path: Path = "/", *, limit: Size | None = 32 << 20,
                      timeout: Duration | None = TIMEOUT) -> builtins.list[Change]:
        """What was added, changed or deleted since the image, at or below the absolute `path`, sorted by path. Times,
        mounts and Cocoon's own files do not count. Root in the guest can hide a change.

        Symbolic links in `path` are followed, and count themselves. Paths of more than 4,095 bytes are left out with a
        warning, and their directory is listed.
        A change takes its path and about 8 bytes of `limit`. See docs/reference/guests.md#changes-and-exports."""
        text, most = guest_path(path), byte_limit(limit)
        deadline = self._guest.objects.deadline("list the changes", timeout)
        top = await expand(self._guest, text, None, deadline)
        if not top.startswith("/"):
            raise ValueError(f'{text!r} must be an absolute path such as "/work", or begin with ~')
        top = "/" + posixpath.normpath(top).lstrip("/")
        try:
            output = await repeating(lambda: _read_disks(self._guest, deadline, "diff", top, most))
        except Unsupported:
            output = await repeating(lambda: _changes_in_old_guest(self._guest, deadline, top, most))
        return parse_changes(deadline.what, output)

    async def export(self, file: Path, *, name: str | None = None, limit: Size | None = 64 << 30,
                     timeout: Duration | None = 3600) -> str:
        """Streams up to `limit` bytes of the sandbox's files into `file`, as an image for `docker load` and
        `kubectl cocoon image load`. Returns the image's `name`, by default the sandbox's with the tag latest.
        Files that exceed `limit` or the free space, and a path of more than 4,095 bytes, are refused before the
        transfer. A sparse file takes its full size. After an error, `file` is as it was.

        The image has the sandbox's variables, user, working directory and its image's command. It lacks mounts, the
        variables from Secrets and the CA for credentials. Programs keep running, so stop those that write files.
        See docs/reference/guests.md#changes-and-exports."""
        guest, objects = self._guest, self._guest.objects
        tag, deadline = image_name(objects.name if name is None else name), objects.deadline("export", timeout)
        with contextlib.closing(ImageArchive(deadline.what, local_path(file), byte_limit(limit))) as archive:
            record = await repeating(lambda: _read_disks(guest, deadline, "image-config"))
            variables = await offload(lambda: public_variables(deadline.what, objects.read(deadline, objects.set_path),
                                                               lambda path: objects.api.get(path, deadline)), deadline)
            with contextlib.suppress(Unsupported):  # a guest of 0.8.0 is stopped at the header of the file that does not fit
                archive.check_size(await repeating(lambda: _read_disks(guest, deadline, "export-size")))
            await repeating(lambda: _read_disks(guest, deadline, "export", sink=archive.restart()))
            await offload(lambda: archive.finish(tag, image_settings(record, variables)), deadline, cleans_up=True)
        return tag
