"""The calls of a sandbox that run programs."""
import math
import os
import posixpath
import re
from collections.abc import Mapping, Sequence

from ._call import Call, Feeder, milliseconds
from ._command import Command
from ._errors import CommandLost, Error, Unsupported
from ._guest import Guest
from ._objects import TIMEOUT
from ._process import OUTPUT_BYTES, Process, terminal_size
from ._protocol import Exit, Fields
from ._results import Result
from ._streams import Collector, Input, Sink, Source
from ._waiting import from_thread, offload

Path = str | os.PathLike[str]
User = str | int | None
SHELL = 'command -v bash >/dev/null && exec bash "$@"; exec sh "$@"'
LISTED = re.compile(r"([0-9a-f]{32}) (\d{1,10}) (-1|\d{1,3}) (.*)", re.DOTALL)


def operand(path: Path) -> str:
    """Begins with / or ./, so that no program takes it for an option or for standard input."""
    return posixpath.join(".", os.fspath(path))


def _words(command: Sequence[Path]) -> list[str]:
    if isinstance(command, (str, bytes)):
        raise TypeError('command must be a list of arguments; for a shell, use shell() or ["sh", "-c", script]')
    words = [os.fsdecode(word) for word in command]
    if not words or words[0][:1] in ("", "-"):
        raise ValueError("command must begin with the name of a program")
    return words


def _assignments(env: Mapping[str, str] | None) -> list[str]:
    for name in env or {}:
        if not name or "=" in name:
            raise ValueError(f"{name!r} is not the name of a variable")
    return [f"{name}={value}" for name, value in (env or {}).items()]


def _request(words: list[str], cwd: Path | None, env: Mapping[str, str] | None, user: User) -> Fields:
    return [*(("arg", word) for word in words), *(("env", item) for item in _assignments(env)), ("cwd", operand(cwd or ".")), user_field(user)]


def user_field(user: User) -> tuple[str, User]:
    if user == "":
        raise ValueError("user must be a name, a number or None")
    return "user", user


class Programs:
    _guest: Guest

    async def run(self, command: Sequence[Path], *, stdin: Input = b"", cwd: Path | None = ".", env: Mapping[str, str] | None = None,
                  user: User = None, timeout: float | None = TIMEOUT, check: bool = False, limit: int = OUTPUT_BYTES, truncate: bool = False,
                  on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> Result:
        """Runs a program at most once, also through a pause or a move. No shell interprets the arguments.

        Each stream is passed to its callback as it arrives, or else kept up to `limit` bytes. More is an error, or with `truncate`
        is discarded. Any exception kills the command and its children. With `check`, an exit code other than 0 is a CommandError."""
        words, source, objects = _words(command), Source(stdin), self._guest.objects
        deadline = objects.deadline(f"run {words[0]!r}", timeout)
        collector = Collector(deadline.what, limit, truncate, on_stdout, on_stderr)
        call = Call(self._guest, deadline, _request(words, cwd, env, user), feeder=Feeder(source.chunks()), collector=collector)
        with collector.added_to_errors():
            try:
                ended = await call.run()
            except Unsupported:
                if call.was_sent or user is not None:
                    raise
                ended = None
            if ended is None:
                prefix = ["env", "--", *_assignments(env), "/bin/sh", "-c", 'exec "$@"', "sh"] if env else []
                single = Command(objects, deadline, from_thread(collector.take, deadline))
                ended = Exit(await offload(lambda: single.run(prefix + words, source, operand(cwd or ".")), deadline, cleans_up=True))
        return collector.result(ended.code, ended.errno, check)

    async def shell(self, text: str, *, stdin: Input = b"", cwd: Path | None = ".", env: Mapping[str, str] | None = None,
                    user: User = None, timeout: float | None = TIMEOUT, check: bool = False, limit: int = OUTPUT_BYTES, truncate: bool = False,
                    on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> Result:
        """As run(), for a script. It is given to bash if the image has that, and else to sh."""
        return await self.run(["/bin/sh", "-c", SHELL, "sh", "-c", "--", text], stdin=stdin, cwd=cwd, env=env, user=user, timeout=timeout,
                              check=check, limit=limit, truncate=truncate, on_stdout=on_stdout, on_stderr=on_stderr)

    async def start(self, command: Sequence[Path], *, cwd: Path | None = ".", env: Mapping[str, str] | None = None, user: User = None,
                    terminal: tuple[int, int] | None = None, lifetime: float | None = None, timeout: float | None = TIMEOUT) -> Process:
        """Starts a program that outlives this one, with its input open. One that cannot start is a CommandError.

        `terminal` is (rows, columns). The guest kills the process after `lifetime` seconds. `timeout` limits only the start."""
        if lifetime is not None and not lifetime > 0:
            raise ValueError(f"lifetime must be positive or None, not {lifetime}")
        words = _words(command)
        call = Call(self._guest, self._guest.objects.deadline(f"start {words[0]!r}", timeout), [
            *_request(words, cwd, env, user), *(terminal_size(*terminal) if terminal else ()),
            ("background", 1), ("timeout", milliseconds(lifetime or math.inf))])
        process = Process(self._guest, call.id, (await call.follow(lambda _: True)).pid, " ".join(words)[:255])
        if not process.pid:
            await process.wait(timeout=timeout, check=True)
        return process

    async def terminal(self, rows: int = 24, columns: int = 80, *, cwd: Path | None = ".", env: Mapping[str, str] | None = None,
                       user: User = None, timeout: float | None = TIMEOUT) -> Process:
        """Starts an interactive bash, or else sh, on a terminal."""
        return await self.start(["/bin/sh", "-c", SHELL], cwd=cwd, env=env, user=user, terminal=(rows, columns), timeout=timeout)

    async def processes(self, *, timeout: float | None = TIMEOUT) -> list[Process]:
        """Those that any client has started in this sandbox, oldest first, with the ended ones that the guest still remembers."""
        deadline = self._guest.objects.deadline("list processes", timeout)
        collector, found = Collector(deadline.what, 1 << 20), []
        await Call(self._guest, deadline, [("tool", 1), ("arg", "processes")], collector=collector).run()
        for record in collector.result(0).text.split("\0")[-2::-1]:
            if not (match := LISTED.fullmatch(record)):
                raise Error(f"{deadline.what}: the guest sent a malformed entry")
            found.append(Process(self._guest, match[1], int(match[2]), match[4], None if match[3] == "-1" else int(match[3])))
        return found

    async def process(self, process_id: str, *, timeout: float | None = TIMEOUT) -> Process:
        """The process whose `id` that is. It reads from the oldest output that the guest has kept."""
        for process in await self.processes(timeout=timeout):
            if process.id == process_id:
                return process
        raise CommandLost(f"sandbox {self._guest.objects.name}: the guest does not know process {process_id!r}; see processes()")
