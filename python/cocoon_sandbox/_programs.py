"""The calls of a sandbox that run programs."""
import os
import re
from collections.abc import Sequence

from ._call import Call, milliseconds
from ._errors import CommandLost, Error
from ._execute import User, execute, request
from ._guest import Guest
from ._objects import TIMEOUT
from ._paths import Path, expand, guest_path
from ._process import OUTPUT_BYTES, Process, terminal_size
from ._results import Result
from ._streams import Collector, Input, Sink, Source
from ._values import Duration, Size, Variables, Word, duration, strings, word

SHELL = 'command -v bash >/dev/null && exec bash "$@"; exec sh "$@"'
LISTED = re.compile(r"([0-9a-f]{32}) (\d{1,10}) (-1|\d{1,3}) (.*)", re.DOTALL)
ROWS, COLUMNS = 24, 80


def _words(command: Sequence[Word]) -> list[str]:
    if isinstance(command, (str, bytes, os.PathLike)):
        raise TypeError('command must be a list of arguments such as ["ls", "-l"]; for a script, use shell() or '
                        '["sh", "-c", script]')
    words = [word("each argument", item) for item in command]
    if not words or words[0][:1] in ("", "-"):
        raise ValueError('command must begin with the name of a program, as in ["ls", "-l"]')
    return words


def _size(terminal: tuple[int, int] | bool) -> tuple[int, int]:
    if terminal is True:
        return ROWS, COLUMNS
    if not isinstance(terminal, (tuple, list)) or len(terminal) != 2:
        raise TypeError(f"terminal must be True, or rows and columns such as (24, 80), not {terminal!r}")
    return terminal


class Programs:
    _guest: Guest

    async def run(self, command: Sequence[Word], *, stdin: Input | None = b"", cwd: Path | None = ".",
                  env: Variables | None = None, user: User = None, timeout: Duration | None = TIMEOUT,
                  check: bool = False, limit: Size | None = OUTPUT_BYTES, truncate: bool = False,
                  on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> Result:
        """Runs a program at most once, also through a pause or a move. Nothing in the arguments is expanded.

        Each stream is passed to its callback as it arrives, or else kept up to `limit` bytes. More is an error, or
        with `truncate` is discarded. Any exception kills the command and its children. With `check`, an exit code
        other than 0 is a CommandError.

        `stdin` is bytes, a string or a seekable binary file. `cwd`, `env` and `user` override the image's WORKDIR,
        the sandbox's variables and the image's USER. `user` is name[:group] or a number. A callback gets its stream
        without a limit. See docs/reference/client.md#commands."""
        words, source, variables = _words(command), Source(b"" if stdin is None else stdin), strings("env", env)
        deadline = self._guest.objects.deadline(f"run {words[0]!r}", timeout)
        collector = Collector(deadline.what, limit, truncate, on_stdout, on_stderr)
        directory = await expand(self._guest, guest_path(cwd or "."), user, deadline)
        with collector.added_to_errors():
            ended = await execute(self._guest, deadline, collector, words, source, directory, variables, user)
        return collector.result(ended.code, ended.errno, check, ended.out_of_memory)

    async def shell(self, text: str, *, stdin: Input | None = b"", cwd: Path | None = ".",
                    env: Variables | None = None, user: User = None, timeout: Duration | None = TIMEOUT,
                    check: bool = False, limit: Size | None = OUTPUT_BYTES, truncate: bool = False,
                    on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> Result:
        """As run(), for a script. It is given to bash if the image has that, and else to sh."""
        if not isinstance(text, (str, bytes, os.PathLike)):
            raise TypeError('the script must be a string such as "ls -l | wc"; for a list of arguments, use run()')
        return await self.run(["/bin/sh", "-c", SHELL, "sh", "-c", "--", text], stdin=stdin, cwd=cwd, env=env,
                              user=user, timeout=timeout, check=check, limit=limit, truncate=truncate,
                              on_stdout=on_stdout, on_stderr=on_stderr)

    async def start(self, command: Sequence[Word], *, cwd: Path | None = ".", env: Variables | None = None,
                    user: User = None, terminal: tuple[int, int] | bool | None = None,
                    lifetime: Duration | None = None, timeout: Duration | None = TIMEOUT) -> Process:
        """Starts a program that outlives this one, with its input open. One that cannot start is a CommandError.

        `terminal` is True or (rows, columns). The guest kills the process after `lifetime`. `timeout` limits only
        the start."""
        words, variables = _words(command), strings("env", env)
        options = [*(terminal_size(*_size(terminal)) if terminal else ()), ("background", 1),
                   ("timeout", milliseconds(duration("lifetime", lifetime)))]
        deadline = self._guest.objects.deadline(f"start {words[0]!r}", timeout)
        directory = await expand(self._guest, guest_path(cwd or "."), user, deadline)
        call = Call(self._guest, deadline, [*request(words, directory, variables, user), *options])
        process = Process(self._guest, call.id, (await call.follow(lambda _: True)).pid, " ".join(words)[:255])
        if not process.pid:
            await process.wait(timeout=timeout, check=True)
        return process

    async def terminal(self, rows: int = ROWS, columns: int = COLUMNS, *, cwd: Path | None = ".",
                       env: Variables | None = None, user: User = None,
                       timeout: Duration | None = TIMEOUT) -> Process:
        """Starts an interactive bash, or else sh, on a terminal. For Ctrl-C, write the byte 3."""
        return await self.start(["/bin/sh", "-c", SHELL], cwd=cwd, env=env, user=user, terminal=(rows, columns),
                                timeout=timeout)

    async def processes(self, *, timeout: Duration | None = TIMEOUT) -> list[Process]:
        """Those that any client has started in this sandbox, oldest first, with the ended ones that the guest still
        remembers."""
        deadline = self._guest.objects.deadline("list processes", timeout)
        collector, found = Collector(deadline.what, 1 << 20), []
        await Call(self._guest, deadline, [("tool", 1), ("arg", "processes")], collector=collector).run()
        for record in collector.result(0).text.split("\0")[-2::-1]:
            if not (match := LISTED.fullmatch(record)):
                raise Error(f"{deadline.what}: the guest sent a malformed entry")
            found.append(Process(self._guest, match[1], int(match[2]), match[4], None if match[3] == "-1" else int(match[3])))
        return found

    async def process(self, process_id: str | int, *, timeout: Duration | None = TIMEOUT) -> Process:
        """The process whose `id` that is, or the newest with that `pid`. It reads from the oldest output that the
        guest has kept."""
        for process in reversed(await self.processes(timeout=timeout)):
            if str(process_id) in (process.id, str(process.pid)):
                return process
        raise CommandLost(f"sandbox {self._guest.objects.name}: the guest does not know process {process_id!r}; see processes()")
