"""A context: one Jupyter kernel at a time, which runs one cell at a time."""
import asyncio
import contextlib
import functools
import os
import pathlib
import queue
import re
import secrets
import signal
import time
import uuid
from typing import Any, Protocol

import psutil  # type: ignore[import-not-found,import-untyped]
import zmq  # type: ignore[import-not-found]
from cocoon_events import OUTPUTS, Json, Report
from jupyter_client import AsyncKernelManager, kernelspec  # type: ignore[import-not-found]

START_SECONDS = 600
POLL_SECONDS = 0.25  # for a kernel's death and a caller's departure
INTERRUPT_SECONDS = 5  # between the interrupts of a cell that does not end
REPLY_SECONDS = 5
ALIASES = {"js": "javascript", "ts": "typescript", "sh": "bash"}
MODULES = {"ipykernel_launcher": "ipykernel_launcher", "bash_kernel": "cocoon_bash"}  # by that of a kernel's spec
DEAD_KERNEL = "DeadKernelError"
PYTHON_OPTIONS = ["--InteractiveShell.colors=nocolor", "--HistoryManager.enabled=False"]
IN_PYTHON = "__import__('cocoon_python')"
# Bash cannot report an assignment to RANDOM, so the code of a cell decides.
SEEDS_BASH = re.compile(r"(^|[;&|{])[ \t]*(export[ \t]+)?RANDOM=", re.MULTILINE)
HERE = os.path.dirname(os.path.abspath(__file__))


class Refusal(Exception):
    """`status` has the meaning that it has in HTTP."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class Caller(Protocol):
    def has_left(self) -> bool: ...

    async def send(self, **fields: Any) -> None: ...


@functools.lru_cache(64)
def find_kernel(language: str | None) -> tuple[str, str]:
    """The name and language of the installed kernel that has this name or language. A failure is not cached."""
    wanted = (language or "python").strip().lower()
    wanted = ALIASES.get(wanted, wanted)
    known = {name: found["spec"]["language"].lower()
             for name, found in kernelspec.KernelSpecManager().get_all_specs().items()}
    for name in sorted(known, key=lambda name: (name != wanted, name != "python3", name)):
        if wanted in (name, known[name]):
            return name, known[name]
    raise Refusal(400, f"the sandbox has no kernel for {wanted!r:.100}, only for "
                       f"{', '.join(sorted(set(known.values())))}; install a Jupyter kernel for that language")


def check_code(code: str) -> None:
    """JSON can carry such a character, but the messages of a kernel cannot."""
    if found := re.search(r"[\ud800-\udfff]", code):
        raise Refusal(400, f"the code has the unpaired surrogate {found[0]!a} at position {found.start()}; "
                           "remove it, or write it as an escape sequence")


def _machine_id() -> bytes:
    """Each guest that starts from another's snapshot gets a new one. A pause or a move keeps it."""
    with contextlib.suppress(OSError), open("/etc/machine-id", "rb") as file:
        return file.read(64)
    return b""


def _bash_update(changed: dict[str, str], removed: list[str], reseeds: bool) -> str:
    """Each byte of a value is escaped."""
    def quoted(value: str) -> str:
        return "$'" + "".join(f"\\x{byte:02x}" for byte in os.fsencode(value)) + "'"
    is_name = re.compile(r"[A-Za-z_]\w*", re.ASCII).fullmatch
    return "\n".join([*(f"export {name}={quoted(value)}" for name, value in changed.items() if is_name(name)),
                      *(f"unset {name}" for name in removed if is_name(name)),
                      f"RANDOM={secrets.randbits(31)}" if reseeds else ":"])


class Context:
    def __init__(self, kernel_name: str, language: str, cwd: str, folder: pathlib.Path) -> None:
        self.id, self.language, self.cwd = str(uuid.uuid4()), language, cwd
        self._kernel_name, self._folder, self._lock = kernel_name, folder, asyncio.Lock()
        self._manager: Any = None
        self._client: Any = None
        self._variables: dict[str, str] = {}  # as the kernel last got them
        self._first_variables: dict[str, str] = {}  # the kernel's own, which each new shell of Bash inherits
        self._seeded_on = b""
        self._is_closed = self._is_set_up = self._must_interrupt = self._has_seeded_bash = False

    def check_variables(self, own: dict[str, str]) -> None:
        if own and self.language not in ("python", "bash"):
            raise Refusal(400, f"a cell in {self.language} cannot have its own variables; give them to the sandbox")
        if any(not name or "=" in name or "\0" in name + value for name, value in own.items()):
            raise Refusal(400, "the name of a variable cannot be empty or contain =, and no variable can contain NUL")

    def interrupt(self) -> None:
        """The cell that is running, if there is one."""
        self._must_interrupt = True

    async def restart(self, variables: dict[str, str]) -> None:
        await self._kill()
        async with self._lock:
            await self._start(variables)

    async def close(self) -> None:
        self._is_closed = True
        await self._kill()
        async with self._lock:
            await self._stop()

    async def warm_up(self, variables: dict[str, str]) -> None:
        async with self._lock:
            if not self._manager:
                await self._start(variables)
            await self._execute(f"{IN_PYTHON}.warm_up()")

    async def run(self, code: str, variables: dict[str, str], own: dict[str, str], caller: Caller,
                  unquotes: bool) -> None:
        """`variables` are the sandbox's, and `own` those of this cell alone. Failures are sent as its error."""
        async with self._lock:
            try:
                if self._manager and not await self._manager.is_alive():
                    await caller.send(type="stderr", text=f"cocoon: {await self._bury()}\n", timestamp=time.time_ns())
                if not self._manager:
                    await self._start(variables)
                if not self._is_set_up:
                    await self._set_up()
                await self._update(variables | own, own)
                if not caller.has_left():
                    self._has_seeded_bash |= self.language == "bash" and bool(SEEDS_BASH.search(code))
                    await self._execute(code, caller, unquotes)
            except Refusal as refusal:
                await caller.send(type="error", name=DEAD_KERNEL, value=str(refusal), traceback="")

    async def _kill(self) -> None:
        """A cell that is running then ends, and releases the lock."""
        if self._manager and self._manager.has_kernel:
            await self._manager.signal_kernel(signal.SIGKILL)

    async def _stop(self) -> None:
        manager, client, self._manager, self._client = self._manager, self._client, None, None
        if client:
            client.stop_channels()
        if manager and manager.has_kernel:
            await manager.shutdown_kernel(now=True)
        if manager:
            pathlib.Path(f"{manager.ip}-children").unlink(missing_ok=True)

    async def _bury(self) -> str:
        """Returns what the caller is told."""
        code = await self._manager.provisioner.poll()
        await self._stop()
        cause = (f"exited with code {code}" if code >= 0 else f"got signal {-code}" if code != -signal.SIGKILL else
                 "was killed, as by a restart of its context or for lack of memory")
        return f"the kernel {cause}. Its variables are lost, and a new kernel replaces it"

    async def _start(self, variables: dict[str, str]) -> None:
        await self._stop()
        if self._is_closed:
            raise Refusal(404, f"context {self.id} was removed")
        is_python, path = self.language == "python", str(self._folder / uuid.uuid4().hex)
        self._first_variables, self._seeded_on = variables, _machine_id()
        self._manager = AsyncKernelManager(kernel_name=self._kernel_name, transport="ipc", ip=path,
                                           connection_file=f"{path}.json")
        try:
            if (words := self._manager.kernel_spec.argv)[1:3] in (["-m", name] for name in MODULES):
                words[1:3] = f"{HERE}/cocoon_launcher.py", f"{path}-children", MODULES[words[2]]
            # `python -m` would import the kernel's own modules from the working directory.
            await self._manager.start_kernel(cwd="/" if self.language in ("python", "bash") else self.cwd,
                                             env=dict(variables), extra_arguments=PYTHON_OPTIONS if is_python else [])
            self._client = self._manager.client()
            self._client.context.setsockopt(zmq.RCVHWM, 0)  # or output is dropped while a caller is slow
            self._client.start_channels(stdin=False, hb=False, control=False)
            await self._client.wait_for_ready(START_SECONDS)
        except (OSError, RuntimeError, kernelspec.NoSuchKernel) as error:
            await self._stop()
            raise Refusal(500, f"start the kernel {self._kernel_name}: {error}") from None
        await self._set_up()

    async def _set_up(self) -> None:
        """Of a new kernel, or a new shell."""
        self._variables, self._is_set_up, self._has_seeded_bash = self._first_variables, True, False
        if self.language == "python":
            await self._execute(f"__import__('sys').path.append({HERE!r}); {IN_PYTHON}.set_up({self.cwd!r})")
        elif self.language == "bash":
            await self._execute(_bash_update({"PWD": self.cwd}, [], False) + '; cd "$PWD"')

    async def _update(self, wanted: dict[str, str], own: dict[str, str]) -> None:
        """Sends only differences, so the variables that cells have set stay."""
        changed = {name: value for name, value in wanted.items() if self._variables.get(name) != value} | own
        removed, machine = [name for name in self._variables if name not in wanted], _machine_id()
        arguments = changed, removed, machine != self._seeded_on and not self._has_seeded_bash
        if any(arguments) and self.language in ("python", "bash"):
            await self._execute(_bash_update(*arguments) if self.language == "bash" else
                                f"{IN_PYTHON}.update{arguments!a}")
        self._variables, self._seeded_on = wanted, machine

    def _children(self) -> set[Any]:
        with contextlib.suppress(psutil.Error):
            return set(psutil.Process(self._manager.provisioner.pid).children())
        return set()

    async def _interrupt(self, spared: set[Any]) -> None:
        """In Python, the children in `spared` and their descendants get no signal, though they share the kernel's group."""
        if self.language != "python":
            await self._manager.interrupt_kernel()
            return
        kernel, started = self._manager.provisioner.pid, self._children() - spared
        for child in list(started):
            with contextlib.suppress(psutil.Error):
                started.update(child.children(recursive=True))
        for pid in (kernel, *(process.pid for process in started)):
            with contextlib.suppress(OSError):
                if os.getpgid(pid) == kernel:
                    os.kill(pid, signal.SIGINT)

    async def _reply_to(self, request: str) -> Json:
        """A kernel replies before it is idle, unless an interrupt has arrived outside the cell's code."""
        with contextlib.suppress(queue.Empty):
            while True:
                message = await self._client.get_shell_msg(timeout=REPLY_SECONDS)
                if message["parent_header"].get("msg_id") == request:
                    return dict(message["content"])
        return {"status": "error", "ename": "KeyboardInterrupt"}

    async def _execute(self, code: str, caller: Caller | None = None, unquotes: bool = False) -> None:
        """Returns when the kernel is idle again. Without a caller, the code leaves no output and no number."""
        spared, report = self._children() if caller else set(), Report(unquotes)
        sent = self._client.execute(code, silent=not caller, allow_stdin=False, stop_on_error=False)
        self._must_interrupt, has_begun, interrupt_due = False, False, 0.0
        while True:
            # A kernel ignores an interrupt that arrives before the cell has begun.
            if caller and has_begun and (self._must_interrupt or caller.has_left()) and time.monotonic() > interrupt_due:
                self._must_interrupt, interrupt_due = False, time.monotonic() + INTERRUPT_SECONDS
                await self._interrupt(spared)
            try:
                message = await self._client.get_iopub_msg(timeout=POLL_SECONDS)
            except queue.Empty:
                if not await self._manager.is_alive():
                    raise Refusal(500, await self._bury()) from None
                continue
            await asyncio.sleep(0)  # a cell that always has more output must not keep the event loop
            kind, content = message["msg_type"], message["content"]
            # A thread or process that works for this cell names the cell that has started it.
            if message["parent_header"].get("msg_id") != sent and not (has_begun and kind in OUTPUTS):
                continue
            if kind == "status" and content["execution_state"] == "idle":
                break
            has_begun |= kind == "execute_input"
            if caller and (event := report.event(kind, content)):
                await caller.send(**event)
        reply = await self._reply_to(sent)
        if self.language == "bash" and reply.get("ename") == DEAD_KERNEL:
            self._is_set_up = False
            raise Refusal(500, reply["evalue"])
        if caller:
            for event in report.last_events(reply):
                await caller.send(**event)
