"""The guest in which a build runs. Several clients may make the same calls at the same time, and the steps run once."""
import contextlib
import dataclasses
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import Future
from typing import BinaryIO

from .._api import Object
from .._call import Feeder, repeating
from .._deadline import Deadline
from .._errors import BuildError, CommandError
from .._execute import check_tool, run_tool
from .._files import Files
from .._guest import Guest
from .._objects import TIMEOUT, Objects
from .._programs import Programs
from .._relay import NarrowCall
from .._streams import Collector
from .._waiting import offload, wait
from .plan import Image
from .script import FILE_LINES, IMAGE_RECORD, LINE_BYTES, LOG_FILES, PATH, PROGRESS
from .steps import Step, script

# A pod annotation, which copies inherit. Commands of such a guest have the USER of its build.
BUILT = "cocoon-build"
LINES_AT_ONCE = FILE_LINES
UNFINISHED_SECONDS = 3600  # for which a snapshot stays if its build is abandoned just before the end
Chunks = Iterator[bytes] | AsyncIterator[bytes]
_HEAD = re.compile(r"(absent|new|running|lost|\d{1,3}) (\d{1,9}) (\d{1,12})")


@dataclasses.dataclass(frozen=True)
class Progress:
    """`state` is new, running, lost or an exit code. `step` counts from 1. `first` lines of the log precede `lines`."""
    state: str
    step: int
    first: int
    lines: list[str]

    @property
    def has_ended(self) -> bool:
        return self.state not in ("new", "running")

    def check(self, what: str, steps: Sequence[Step]) -> None:
        """Raises BuildError if the steps have failed. It quotes the end of that step's output in `lines`."""
        if self.has_ended and self.state != "0":
            title = steps[self.step - 1].short_title if 0 < self.step <= len(steps) else "the start of the build"
            cause = "was interrupted, as by a reboot or the loss of the guest" if self.state == "lost" else (
                f"failed with exit code {self.state}")
            of_step = "\n".join([*self.lines, ""]).rpartition(f"[{self.step}/{len(steps)}] {title}\n")[2]
            lines = list(filter(None, of_step.split("\n")))
            output = " | ".join(line[-200:] for line in lines[-10:])
            raise BuildError(f"{what}: {title} {cause}: {output or 'no output'}", self.step)


def agent_settings(has_cpu_limit: bool) -> Object:
    """For the set of a build. The image's own program does not run, and the CPUs are a limit, not a reservation."""
    return {"command": ["sleep", "infinity"], **({"resources": {"requests": {"cpu": "100m"}}} if has_cpu_limit else {})}


async def pause(seconds: float) -> None:
    await wait(Future(), seconds)


async def write_stream(guest: Guest, deadline: Deadline, path: str, chunks: Chunks) -> None:
    """As root. The file appears only when it is complete."""
    collector = Collector(deadline.what)
    ended = await NarrowCall(guest, deadline, [("tool", 1), ("arg", "write"), ("arg", path), ("user", 0)],
                             feeder=Feeder(chunks), collector=collector).run()
    check_tool(deadline, collector, ended, "write", path)


def is_capture_of(snapshot: Object, set_name: str) -> bool:
    """A snapshot that claims to be from a backup can name one set, and hold the guest of another."""
    status = snapshot.get("status", {})
    return (status.get("phase") == "Ready" and "forkTemplate" in status and status.get("setName") == set_name
            and [member.get("podName") for member in status.get("members", [])] == [f"{set_name}-0"])


class Builder(Programs, Files):
    """`objects` is a set that is Ready."""

    def __init__(self, objects: Objects) -> None:
        self._guest, self._directory = Guest(objects, has_sessions=True), f"/.cocoon/builds/{objects.name}"
        self._memory = f"/dev/.cocoon-{objects.name}"
        self._step: int | None = None  # the last that was seen, once the guest has had the script

    def close(self) -> None:
        self._guest.disconnect()

    async def image(self) -> Image:
        try:
            text = (await self.read(IMAGE_RECORD, user=0, limit=1 << 20)).decode(errors="surrogateescape")
        except FileNotFoundError:  # an image with its own agent
            return Image()
        records = [item.partition("=")[::2] for item in text.split("\0")]
        last = dict(records)
        found = (re.fullmatch("([^=]+)=(.*)", value, re.DOTALL) for key, value in records if key == "env")
        return Image({"PATH": PATH, **{each[1]: each[2] for each in found if each}},
                     [value for key, value in records if key == "shell"], "onbuild" in last, last.get("user", ""),
                     "/" + last.get("workdir", "").lstrip("/"))

    async def begin(self, steps: Sequence[Step], content_of: Callable[[str], Chunks], deadline: Deadline) -> None:
        """Sends each archive, and starts the steps unless they have started."""
        for name in dict.fromkeys(name for step in steps for name in step.archives):
            await write_stream(self._guest, deadline, f"{self._directory}/archives/{name}", content_of(name))
        await self.mkdir(self._directory, user=0)
        self._step = self._step or 0
        try:
            shell = await self.start(["/bin/sh", "-s", self._directory, self._memory], user=0)
        except CommandError as error:
            raise BuildError(f"{deadline.what}: steps need an image with /bin/sh: {error}") from None
        await shell.write(script(steps))

    async def _log_file(self, first: int, timeout: float) -> list[str]:
        """Returns the complete lines of the log file that begins after `first` lines, or none if later lines have
        replaced that file."""
        try:
            data = await self.read(f"{self._memory}/log.{first // FILE_LINES % LOG_FILES}", user=0,
                                   limit=(FILE_LINES + 1) * (LINE_BYTES + 1), timeout=timeout)
        except FileNotFoundError:
            return []
        head, *lines = data.decode(errors="replace").split("\n")
        return lines[:-1][:FILE_LINES] if head == str(first) else []

    async def progress(self, first: int | None, count: int = LINES_AT_ONCE, timeout: float = TIMEOUT) -> Progress:
        """The result has up to `count` lines of the log. They follow the `first` lines, or begin with the oldest line
        that is kept. If `first` is None, they are the last lines."""
        words, earlier = ["/bin/sh", "-c", PROGRESS, "sh", self._directory, self._memory], self._step
        done = await repeating(lambda: self.run(words, user=0, cwd="/", timeout=timeout, limit=LINE_BYTES))
        if not (found := _HEAD.fullmatch(done.text.strip())):
            raise BuildError(f"build in {self._guest.objects.name}: the guest does not report its progress; the image "
                             "needs /bin/sh, and the steps must not remove it")
        if found[1] == "absent":  # a set whose guest is lost boots a new one, with an empty disk
            return Progress("new" if earlier is None else "lost", earlier or 0, first or 0, [])
        newest = int(found[3])
        wanted = max(newest - count if first is None else first, newest - (LOG_FILES - 1) * FILE_LINES, 0)
        end = newest + 1 if first is None else min(newest + 1, wanted + count)
        lines: list[str] = []
        for start in range(wanted - wanted % FILE_LINES, end if count else 0, FILE_LINES):
            if start > wanted + len(lines):  # the file before it has been replaced meanwhile
                wanted, lines = start, []
            lines += (await self._log_file(start, timeout))[max(wanted - start, 0):]
        # The step was read before the lines, and its file is empty for a moment when it changes.
        self._step = max(int(found[2]), earlier or 0, 1 if lines and found[1] == "running" else 0)
        skipped = max(len(lines) - count, 0) if first is None else 0
        return Progress(found[1], int(found[2]), wanted + skipped, lines[skipped:skipped + count])

    async def pack(self, path: str, file: BinaryIO, limit: int, deadline: Deadline) -> None:
        """Writes a tar archive into the empty `file`, in which `path` is named ".". A guest of 0.6.0 ignores the
        argument "build", and packs as for a download."""
        async def attempt() -> None:
            file.truncate(file.seek(0))
            await run_tool(self._guest, deadline, Collector(deadline.what, on_stdout=take), "pack", path, 0, "build")

        def take(data: bytes) -> None:
            if file.tell() + len(data) > limit:
                raise BuildError(f"{deadline.what}: {path} exceeds the {max(limit, 0)} bytes that this copy between stages "
                                 "may still take; copy less, or free space in the temporary directory")
            file.write(data)
        await repeating(attempt)

    async def capture(self, name: str, deadline: Deadline, seconds: int = UNFINISHED_SECONDS) -> Object:
        """Removes the log, and takes a snapshot of the guest. It expires after `seconds`, unless the caller removes
        ttlSecondsAfterFinished. After an error, the caller must delete it."""
        objects = self._guest.objects
        for path in (self._memory, f"{self._directory}/archives"):
            with contextlib.suppress(FileNotFoundError):
                await self.remove(path, recursive=True, user=0)
        taken = await offload(lambda: objects.snapshot(name, False, seconds, deadline), deadline)
        if not is_capture_of(taken, objects.name):
            raise BuildError(f"{deadline.what}: CocoonSnapshot {name} is not a capture of the build's guest")
        if (await self.progress(0, 0)).state != "0":
            raise BuildError(f"{deadline.what}: the guest was lost before its snapshot was taken; build again")
        return taken
