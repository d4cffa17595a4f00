"""The guest in which a build runs. Several clients may make the same calls at the same time, and the steps run once."""
import dataclasses
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import Future

from .._api import Object
from .._call import Feeder, repeating
from .._deadline import Deadline
from .._errors import BuildError, Error
from .._execute import check_tool
from .._files import Files
from .._guest import Guest
from .._objects import TIMEOUT, Objects
from .._programs import Programs
from .._relay import NarrowCall
from .._streams import Collector
from .._waiting import offload, wait
from .steps import END_MARK, IMAGE_RECORD, PATH, Step, script

# A pod annotation, which copies inherit. Commands of such a guest have the USER of its build.
BUILT = "cocoon-build"
LINES_AT_ONCE, LINE_BYTES = 200, 1000
UNFINISHED_SECONDS = 3600  # for which a snapshot stays if its build is abandoned just before the end
Chunks = Iterator[bytes] | AsyncIterator[bytes]

# Arguments: the build's directory, the lines to skip or -1 for all but the last, the most lines.
# The process is checked before the outcome, which it writes before it ends.
_PROGRESS = f"""PATH={PATH}; exec 2>/dev/null
state=absent
[ ! -e "$1/script" ] || state=new
if [ -e "$1/pid" ]; then
    state=running pid=$(cat "$1/pid")
    [ -z "$pid" ] || grep -q "$1" "/proc/$pid/cmdline" || state=lost
fi
[ ! -e "$1/code" ] || read -r state <"$1/code"
read -r step <"$1/step"
total=$(wc -l <"$1/log") first=$2
total=$((${{total:-0}}))
[ "$first" -ge 0 ] || first=$((total > $3 ? total - $3 : 0))
last=$((first + $3 < total ? first + $3 : total))
echo "$state ${{step:-0}} $first"
[ "$last" -le "$first" ] || sed -n "$((first + 1)),${{last}}p;${{last}}q" "$1/log" | cut -b 1-{LINE_BYTES}"""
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
            of_step = "\n".join(self.lines).rpartition(f"[{self.step}/{len(steps)}] {title}\n")[2]
            lines = [text for line in of_step.split("\n") if (text := line.partition(END_MARK)[0])]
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
        self._step: int | None = None  # the last that was seen, once the guest has had the script

    def close(self) -> None:
        self._guest.disconnect()

    async def variables(self) -> dict[str, str]:
        """Those that its image sets. As in Docker, a Dockerfile can expand these and PATH, but not HOME."""
        try:
            text = (await self.read(IMAGE_RECORD, user=0, limit=1 << 20)).decode(errors="surrogateescape")
        except FileNotFoundError:  # an image with its own agent
            text = ""
        found = (re.fullmatch("env=([^=]+)=(.*)", item, re.DOTALL) for item in text.split("\0"))
        return {"PATH": PATH, **{each[1]: each[2] for each in found if each}}

    async def begin(self, steps: Sequence[Step], content_of: Callable[[str], Chunks], deadline: Deadline) -> None:
        """Sends each archive, and starts the steps unless they have started."""
        for name in dict.fromkeys(step.archive for step in steps if step.archive):
            await write_stream(self._guest, deadline, f"{self._directory}/archives/{name}", content_of(name))
        await self.write(f"{self._directory}/script", script(steps), mode=0o600, user=0)
        self._step = self._step or 0
        await self.start(["/bin/sh", f"{self._directory}/script", self._directory], user=0)

    async def progress(self, first: int | None, count: int = LINES_AT_ONCE, timeout: float = TIMEOUT) -> Progress:
        """With up to `count` lines of the log: after the `first`, or for None its last ones."""
        words = ["/bin/sh", "-c", _PROGRESS, "sh", self._directory, str(-1 if first is None else first), str(count)]
        earlier = self._step
        done = await repeating(lambda: self.run(words, user=0, cwd="/", timeout=timeout,
                                                limit=(count + 1) * (LINE_BYTES + 1)))
        head, *lines = done.text.removesuffix("\n").split("\n")
        if not (found := _HEAD.fullmatch(head)):
            raise Error(f"build in {self._guest.objects.name}: the guest does not report its progress; the image "
                        "needs sh, sed, grep and coreutils or busybox")
        if found[1] == "absent":  # a set whose guest is lost boots a new one, with an empty disk
            return Progress("new" if earlier is None else "lost", earlier or 0, int(found[3]), [])
        self._step = int(found[2])
        return Progress(found[1], int(found[2]), int(found[3]), lines[:count])

    async def capture(self, name: str, deadline: Deadline) -> Object:
        """The snapshot expires unless its caller removes ttlSecondsAfterFinished. The caller deletes it after an error."""
        objects = self._guest.objects
        taken = await offload(lambda: objects.snapshot(name, False, UNFINISHED_SECONDS, deadline), deadline)
        if not is_capture_of(taken, objects.name):
            raise BuildError(f"{deadline.what}: CocoonSnapshot {name} is not a capture of the build's guest")
        if (await self.progress(0, 0)).state != "0":
            raise BuildError(f"{deadline.what}: the guest was lost before its snapshot was taken; build again")
        return taken
