"""What a command has in E2B and would lack here: a time limit that spares its children, and its PATH after a login."""
import asyncio
import contextlib
import math
import shlex
import time

from ...._call import repeating
from ...._deadline import STOP_SECONDS, Deadline
from ...._errors import Error
from ...._execute import request
from ...._relay import NarrowCall
from ...._streams import Collector
from .caller import ACCOUNT_SECONDS, Caller

BASH = "/bin/bash"
STANDARD_PATH = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
PATH_BYTES = 4096
RESTORE = 'eval "$COCOON_LOGIN"; unset COCOON_LOGIN'
HANDOVER_SECONDS = 1  # a command that ends sooner costs no timer; if the replica dies in that time, the command has no time limit
# Arguments: a pid, the first wait, and how many waits of 2 s follow. It ends soon after the process, whose pid may be reused.
TIMER = """(sleep "$2" || exit; left=$3
while kill -0 "$1" || exit; [ $((left -= 1)) -ge 0 ]; do sleep 2 || exit; done
kill -KILL "$1") > /dev/null 2>&1 &"""


async def _output(caller: Caller, deadline: Deadline, script: str, *words: str, **variables: str) -> Collector:
    collector = Collector(deadline.what, PATH_BYTES, truncate=True)
    fields = request(["/bin/sh", "-c", script, "sh", *words], "/", variables, "0")
    await NarrowCall(caller.guest, deadline, fields, collector=collector).run()
    return collector


async def _sandbox_path(caller: Caller) -> str:
    """From the sandbox's variables, or else from its image."""
    path, expires = caller.target.cache.get("path", ("", -math.inf))
    if time.monotonic() > expires:
        found = await repeating(lambda: _output(caller, caller.deadline, 'printf %s "$PATH"'))
        path = "" if found.truncated else found.kept()[0].decode(errors="replace").replace("\0", "")
        caller.target.cache["path"] = path, time.monotonic() + ACCOUNT_SECONDS
    return str(path)


def restoring(path: str) -> str:
    """A script that adds those directories of `path` that PATH lacks, each on its side of the standard ones.
    It is empty if `path` has only standard directories."""
    names = [name for name in path[:PATH_BYTES].split(":")[:None if len(path) <= PATH_BYTES else -1] if name]
    first = next((index for index, name in enumerate(names) if name in STANDARD_PATH), len(names))
    changes = [(name, "{}:$PATH") for name in reversed(names[:first])]
    changes += [(name, "$PATH:{}") for name in names[first:] if name not in STANDARD_PATH]
    return "".join(f"[[ :$PATH: == *:{shlex.quote(name)}:* ]] || PATH={value.format(shlex.quote(name))}\n"
                   for name, value in changes)


async def keeping_path(caller: Caller, words: list[str], variables: dict[str, str]) -> tuple[list[str], dict[str, str]]:
    """The SDKs run commands and terminals in a login shell, and many an /etc/profile replaces PATH."""
    is_terminal = words == [BASH, "-i", "-l"]
    if not is_terminal and (words[:3] != [BASH, "-l", "-c"] or len(words) < 4):
        return words, variables
    if not (script := restoring(variables["PATH"] if "PATH" in variables else await _sandbox_path(caller))):
        return words, variables
    if is_terminal:
        return words, {"PROMPT_COMMAND": RESTORE, **variables, "COCOON_LOGIN": script}
    return [*words[:3], f"{RESTORE}; {words[3]}", *words[4:]], {**variables, "COCOON_LOGIN": script}


class TimeLimit:
    """Kills one process at the caller's deadline. The guest's own limit would kill its descendants too, so a timer
    in the guest takes over, which also outlasts the request and this replica."""

    def __init__(self, caller: Caller) -> None:
        self._caller, self._is_due = caller, asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self, pid: int) -> None:
        if self._caller.deadline.left() < math.inf:
            self._task = asyncio.create_task(self._hand_over(pid))

    async def finish(self, has_ended: bool) -> None:
        if self._task and has_ended and not self._is_due.is_set():
            self._task.cancel()
        elif self._task:
            self._is_due.set()
            await asyncio.shield(self._task)

    async def _hand_over(self, pid: int) -> None:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._is_due.wait(), HANDOVER_SECONDS)
        self._is_due.set()
        steps, first = divmod(max(self._caller.deadline.left(), 0), 2)
        deadline = Deadline(self._caller.deadline.what, STOP_SECONDS, is_announced=False)
        with contextlib.suppress(Error):  # the sandbox is paused or gone
            await _output(self._caller, deadline, TIMER, str(pid), f"{first:.3f}", str(int(steps)),
                          PATH=":".join(STANDARD_PATH))
