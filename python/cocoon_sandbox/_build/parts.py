"""Gives a guest its steps a part at a time, and passes on their log. So a snapshot between two parts has neither the
text nor the files of a later step, which the next build that starts from it must not see."""
import pathlib
import time
from collections.abc import Awaitable, Callable, Sequence

from .._deadline import Deadline
from .._errors import CommandLost, Timeout
from .._objects import random_name
from .._process import Process
from .builder import LINES_AT_ONCE, Builder, Progress, pause
from .context import chunks_of
from .steps import Ending, Step, part, script_for_parts

_POLL_SECONDS, _QUIET_POLL_SECONDS = 0.5, 2  # each poll starts a shell in the guest, which slows the step
Log = Callable[[str], Awaitable[None]]


class Parts:
    """`folder` has the archives of `steps`."""

    def __init__(self, builder: Builder, steps: Sequence[Step], folder: pathlib.Path, log: Log, deadline: Deadline) -> None:
        self._builder, self._steps, self._folder, self._log, self._deadline = builder, steps, folder, log, deadline
        self._shell: Process | None = None
        self._archives: set[str] = set()  # those that the script has
        self._count = self._lines = 0  # of the script's parts and log
        self._next_poll, self._interval = 0.0, _POLL_SECONDS

    async def perform(self, indices: range, ending: Ending) -> None:
        """Returns when those steps have succeeded, and otherwise raises BuildError. It starts a script if none waits."""
        try:
            shell = self._shell or await self._launch()
            for name in (name for index in indices for name in self._steps[index].archives if name not in self._archives):
                await self._builder.send_archive(name, chunks_of(self._folder / name), self._deadline)
                self._archives.add(name)
            await self._builder.send_part(part(self._steps, indices, ending))
            await shell.write(f"{self._count}\n")
            self._count, self._interval = self._count + 1, _POLL_SECONDS
            self._shell = shell if ending is Ending.MORE else None
            await self._follow(shell, awaits_end=ending is not Ending.MORE)
        except CommandLost:
            last = await self._builder.progress(None)
            Progress("lost", last.step or indices.start + 1, last.first, last.lines).check(self._deadline.what, self._steps)

    async def _launch(self) -> Process:
        self._builder.turn_to(random_name("script"))
        self._archives, self._count, self._lines = set(), 0, 0
        settings = await self._builder.image()
        shell = await self._builder.launch(script_for_parts(settings.variables), self._deadline, settings.workdir)
        self._next_poll = time.monotonic() + _POLL_SECONDS
        await self._follow(shell, awaits_end=False)
        return shell

    async def _asks_for_part(self, shell: Process, awaits_end: bool) -> bool:
        """Waits until it does, or has ended, or the log is due."""
        try:
            if shell.exit_code is None:
                return bool((await shell.read(timeout=self._interval)).stdout) and not awaits_end
        except Timeout as error:
            return bool(error.stdout) and not awaits_end
        except CommandLost:
            if not awaits_end:  # the last part needs no client, so the guest's own report decides
                raise
        await pause(_POLL_SECONDS)
        return False

    async def _follow(self, shell: Process, awaits_end: bool) -> None:
        """Quick parts do not wait for their log, which a later call passes on."""
        while not await self._asks_for_part(shell, awaits_end):
            if (progress := await self._pass_log()).has_ended:
                if progress.state == "0" and awaits_end:
                    return
                (await self._builder.progress(None)).check(self._deadline.what, self._steps)
                raise CommandLost("the script has ended before its last part")
        if time.monotonic() >= self._next_poll:
            await self._pass_log()

    async def _pass_log(self) -> Progress:
        while True:
            progress = await self._builder.progress(self._lines)
            if progress.first > self._lines:
                await self._log(f"({progress.first - self._lines} lines were dropped, because the steps print too fast)")
            for line in progress.lines:
                await self._log(line)
            is_behind = progress.first > self._lines or len(progress.lines) == LINES_AT_ONCE
            self._lines, self._next_poll = progress.first + len(progress.lines), time.monotonic() + _POLL_SECONDS
            self._interval = _POLL_SECONDS if progress.lines else min(1.5 * self._interval, _QUIET_POLL_SECONDS)
            if self._deadline.left() <= 0 and (is_behind or not progress.has_ended):
                title = self._steps[progress.step - 1].short_title if 0 < progress.step <= len(self._steps) else "its start"
                raise Timeout(f"{self._deadline.expired()}. It was at {title}")
            if not is_behind:
                return progress
