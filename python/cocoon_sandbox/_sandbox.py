"""The blocking interface. Each call runs the coroutine of the same name in `aio`, and has its signature and docstring."""
import contextlib
import functools
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar

from . import aio
from ._forward import forward
from ._waiting import run_blocking

P = ParamSpec("P")
T = TypeVar("T")
R = TypeVar("R")


def _function(source: Callable[P, Coroutine[Any, Any, T]], convert: Callable[[T], R]) -> Callable[P, R]:
    @functools.wraps(source, assigned=("__name__", "__qualname__", "__doc__"))
    def call(*arguments: P.args, **options: P.kwargs) -> R:
        return convert(run_blocking(source(*arguments, **options)))
    return call


def _converting(source: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]], convert: Callable[[T], R]) -> Callable[Concatenate[Any, P], R]:
    def call(self: Any, /, *arguments: P.args, **options: P.kwargs) -> R:
        return convert(run_blocking(source(self.aio, *arguments, **options)))
    functools.update_wrapper(call, source)
    return call


def _method(source: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    return _converting(source, lambda value: value)


class Process:
    __doc__ = aio.Process.__doc__

    wait = _method(aio.Process.wait)
    read = _method(aio.Process.read)
    poll = _method(aio.Process.poll)
    write = _method(aio.Process.write)
    close_stdin = _method(aio.Process.close_stdin)
    resize = _method(aio.Process.resize)
    signal = _method(aio.Process.signal)
    kill = _method(aio.Process.kill)

    def __init__(self, process: aio.Process) -> None:
        self.aio, self.id, self.pid, self.command = process, process.id, process.pid, process.command

    def __repr__(self) -> str:
        return repr(self.aio)

    @property
    def exit_code(self) -> int | None:
        return self.aio.exit_code


class Sandbox:
    """As aio.Sandbox, which the attribute `aio` holds. The end of a `with` block deletes it. Threads may share it."""

    run = _method(aio.Sandbox.run)
    shell = _method(aio.Sandbox.shell)
    start = _converting(aio.Sandbox.start, Process)
    terminal = _converting(aio.Sandbox.terminal, Process)
    process = _converting(aio.Sandbox.process, Process)
    processes = _converting(aio.Sandbox.processes, lambda found: [Process(process) for process in found])
    read = _method(aio.Sandbox.read)
    write = _method(aio.Sandbox.write)
    list = _method(aio.Sandbox.list)
    stat = _method(aio.Sandbox.stat)
    mkdir = _method(aio.Sandbox.mkdir)
    remove = _method(aio.Sandbox.remove)
    upload = _method(aio.Sandbox.upload)
    download = _method(aio.Sandbox.download)
    pause = _method(aio.Sandbox.pause)
    resume = _method(aio.Sandbox.resume)
    snapshot = _method(aio.Sandbox.snapshot)
    fork = _converting(aio.Sandbox.fork,
                       lambda made: Sandbox(made) if isinstance(made, aio.Sandbox) else [Sandbox(box) for box in made])
    extend = _method(aio.Sandbox.extend)
    delete = _method(aio.Sandbox.delete)

    def __init__(self, box: aio.Sandbox) -> None:
        self.aio, self.name, self.namespace, self.set_name, self.pod_name = box, box.name, box.namespace, box.set_name, box.pod_name

    def __repr__(self) -> str:
        return repr(self.aio)

    def __enter__(self) -> "Sandbox":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        run_blocking(self.aio.__aexit__(kind, error, traceback))

    def forward(self, port: int, *, local_port: int = 0) -> contextlib.AbstractContextManager[int]:
        """As aio.Sandbox.forward()."""
        return forward(self.aio._objects, port, local_port)


claim = _function(aio.claim, Sandbox)
create = _function(aio.create, Sandbox)
attach = _function(aio.attach, Sandbox)
sandboxes = _function(aio.sandboxes, lambda found: [Sandbox(box) for box in found])
