"""The guest in which a build runs. Several clients may make the same calls at the same time, and the steps run once."""
import contextlib
import copy
import dataclasses
import functools
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import Future
from typing import BinaryIO

from .._api import Object
from .._call import Feeder, repeating
from .._deadline import Deadline
from .._errors import BuildError, CommandError
from .._execute import FROM_ROOT, check_tool, run_tool
from .._files import Files
from .._guest import Guest
from .._objects import TIMEOUT, Objects
from .._process import Process
from .._programs import Programs
from .._relay import NarrowCall
from .._streams import Collector
from .._tar_gauge import TarGauge
from .._waiting import offload, wait
from .plan import SETTINGS, Image, Settings
from .prefixes import Inputs
from .script import FILE_LINES, IMAGE_RECORD, LINE_BYTES, LOG_FILES, PATH, PROGRESS
from .steps import Step, heading

# A pod annotation, which copies inherit. Commands of such a guest have the USER of its build.
BUILT = "cocoon-build"
LINES_AT_ONCE = FILE_LINES
UNFINISHED_SECONDS = 3600  # for which a snapshot stays if its build is abandoned just before the end
Chunks = Iterator[bytes] | AsyncIterator[bytes]
_OLDER_STATES = ("OlderSnapshot", "ResumedFromCheckpoint")  # causes in status.stateLosses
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
            is_known = 0 < self.step <= len(steps)
            title = steps[self.step - 1].short_title if is_known else "the start of the build"
            cause = "was interrupted, as by a reboot or the loss of the guest" if self.state == "lost" else (
                f"failed with exit code {self.state}")
            output = "\n".join([*self.lines, ""])
            of_step = output.rpartition(f"{heading(steps, self.step - 1)}\n")[2] if is_known else output
            lines = list(filter(None, of_step.split("\n")))
            output = " | ".join(line[-200:] for line in lines[-10:])
            raise BuildError(f"{what}: {title} {cause}: {output or 'no output'}", self.step)


def agent_settings(has_cpu_limit: bool) -> Object:
    """For the set of a build. The image's own program does not run there, and the CPUs are a limit, not a reservation."""
    return {"command": ["sleep", "infinity"], **({"resources": {"requests": {"cpu": "100m"}}} if has_cpu_limit else {})}


async def pause(seconds: float) -> None:
    await wait(Future(), seconds)


async def write_stream(guest: Guest, deadline: Deadline, path: str, chunks: Chunks) -> None:
    """As root. The file appears only when it is complete."""
    collector = Collector(deadline.what)
    ended = await NarrowCall(guest, deadline, [("tool", 1), ("arg", "write"), ("arg", path), ("user", 0), *FROM_ROOT],
                             feeder=Feeder(chunks), collector=collector).run()
    check_tool(deadline, collector, ended, "write", path)


def is_capture_of(snapshot: Object, set_name: str) -> bool:
    """A snapshot that claims to be from a backup can name one set, and hold the guest of another."""
    status = snapshot.get("status", {})
    return ("forkTemplate" in status and status.get("setName") == set_name
            and [member.get("podName") for member in status.get("members", [])] == [f"{set_name}-0"])


class Builder(Programs, Files):
    """`objects` is a set that is Ready. `script` names the script that the calls are about."""

    def __init__(self, objects: Objects) -> None:
        self.objects, self._guest = objects, Guest(objects, has_sessions=True)
        self.turn_to(objects.name)

    def turn_to(self, script: str) -> None:
        """A script's start removes the traces of all earlier ones."""
        self.script, self._directory, self._memory = script, f"/.cocoon/builds/{script}", f"/dev/.cocoon-{script}"
        self._step: int | None = None  # the last that was seen, once the guest has had the script

    def for_script(self, script: str) -> "Builder":
        """It shares this one's connection."""
        other = copy.copy(self)
        other.turn_to(script)
        return other

    def close(self) -> None:
        self._guest.disconnect()

    async def inputs(self, deadline: Deadline) -> Inputs:
        status = (await offload(lambda: self.objects.read(deadline), deadline)).get("status", {})
        found: Object = next((agent.get("inputs", {}) for agent in status.get("agents", []) if agent["slot"] == 0), {})
        return Inputs(found.get("images", ""), found.get("variables", ""))

    async def _refuse_older_state(self, deadline: Deadline) -> None:
        """A failover can take the guest back to a state that lacks some steps. Only a running script would show that."""
        status = (await offload(lambda: self.objects.read(deadline), deadline)).get("status", {})
        if any(loss.get("cause") in _OLDER_STATES for loss in status.get("stateLosses", [])):
            raise BuildError(f"{deadline.what}: the guest was lost, and has resumed from an older state; build again")

    async def _records(self) -> list[tuple[str, str]]:
        text = (await self.read(IMAGE_RECORD, user=0, limit=1 << 20)).decode(errors="surrogateescape")
        return [item.partition("=")[::2] for item in text.split("\0")[:-1]]

    async def replace_settings(self, settings: Settings) -> None:
        """They apply from the next boot on, and to exports."""
        records = [*((key, value) for key, value in await self._records() if key not in SETTINGS),
                   *((key, value) for key, values in settings.items() for value in values)]
        text = "".join(f"{key}={value}\0" for key, value in records)
        await self.write(IMAGE_RECORD, text.encode(errors="surrogateescape"), user=0)

    async def count_records(self) -> int:
        """ENV, USER and WORKDIR only add records, so image() with this count later returns the present settings."""
        with contextlib.suppress(FileNotFoundError):
            return len(await self._records())
        return 0

    async def image(self, count: int | None = None) -> Image:
        try:
            records = (await self._records())[:count]
        except FileNotFoundError:  # an image with its own agent
            return Image()
        last = dict(records)
        found = (re.fullmatch("([^=]+)=(.*)", value, re.DOTALL) for key, value in records if key == "env")
        return Image({"PATH": PATH, **{each[1]: each[2] for each in found if each}},
                     {name: [value for key, value in records if key == name] for name in SETTINGS},
                     "onbuild" in last, last.get("user", ""), "/" + last.get("workdir", "").lstrip("/"))

    async def begin(self, steps: Sequence[Step], text: bytes, content_of: Callable[[str], Chunks], deadline: Deadline) -> None:
        """Sends each archive of the steps, and starts the script `text` unless it has started."""
        for name in dict.fromkeys(name for step in steps for name in step.archives):
            await self.send_archive(name, content_of(name), deadline)
        await self.launch(text, deadline)

    async def send_archive(self, name: str, content: Chunks, deadline: Deadline) -> None:
        await write_stream(self._guest, deadline, f"{self._directory}/archives/{name}", content)

    async def send_part(self, code: bytes) -> None:
        await self.write(f"{self._memory}/part", code, in_place=True, user=0)

    async def launch(self, text: bytes, deadline: Deadline, workdir: str = "") -> Process:
        """`workdir` is the present WORKDIR, if that is known. It is then not created, should a step have deleted it."""
        await self.mkdir(self._directory, user=0)
        self._step = self._step or 0
        await self._refuse_older_state(deadline)
        try:
            shell = await self.start(["/bin/sh", "-s", self._directory, self._memory, workdir], cwd="/" if workdir else ".", user=0)
        except CommandError as error:
            raise BuildError(f"{deadline.what}: steps need an image with /bin/sh: {error}") from None
        await shell.write(text)
        return shell

    async def has_succeeded(self) -> bool:
        """Whether the script has ended without an error, and no later one has run a step. It needs no shell."""
        with contextlib.suppress(FileNotFoundError):
            return await self.read(f"{self._directory}/code", user=0, limit=LINE_BYTES) == b"0\n"
        return False

    async def has_workdir(self) -> bool:
        """If a step has deleted it, a copy of the guest would differ, since its start creates that directory."""
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            return bool(await self.stat((await self.image()).workdir or "/", user=0))
        return False

    async def remove_log(self) -> None:
        for path in (self._memory, f"{self._directory}/archives"):
            with contextlib.suppress(FileNotFoundError):
                await self.remove(path, recursive=True, user=0)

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
            raise BuildError(f"build in {self.objects.name}: the guest does not report its progress; the image "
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
            collector = Collector(deadline.what, on_stdout=functools.partial(take, TarGauge()))
            await run_tool(self._guest, deadline, collector, "pack", path, 0, "build")

        def take(gauge: TarGauge, data: bytes) -> None:
            if not gauge.take(data, limit):
                raise BuildError(f"{deadline.what}: with {path + gauge.name[1:]!r:.300}, {path} exceeds the {max(limit, 0)} bytes that "
                                 "this copy between stages may still take; copy less, or free space in the temporary directory")
            file.write(data)
        await repeating(attempt)
        await self._refuse_older_state(deadline)

    async def capture(self, name: str, deadline: Deadline) -> Object:
        """Removes the log, and takes a snapshot of the guest. It expires, unless the caller removes
        ttlSecondsAfterFinished. After an error, the caller must delete it."""
        await self.remove_log()
        taken = await offload(lambda: self.objects.snapshot(name, False, UNFINISHED_SECONDS, deadline), deadline)
        if not is_capture_of(taken, self.objects.name):
            raise BuildError(f"{deadline.what}: CocoonSnapshot {name} is not a capture of the build's guest")
        if not await self.has_succeeded():
            raise BuildError(f"{deadline.what}: the guest was lost before its snapshot was taken; build again")
        return taken
