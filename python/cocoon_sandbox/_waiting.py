"""One implementation for both interfaces. The package's coroutines suspend only in this module. Under asyncio they
yield to the event loop; inside run_blocking() the same calls block, so callbacks and Ctrl-C stay in the caller's thread."""
import asyncio
import concurrent.futures
import contextlib
import logging
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar, cast

from ._deadline import STEP_SECONDS, Deadline, in_background

T = TypeVar("T")
log = logging.getLogger(__package__)


class _Thread(threading.local):
    blocked_loop: asyncio.AbstractEventLoop | None = None  # as in a notebook, which calls blocking code from its loop


_thread = _Thread()


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _loop() -> asyncio.AbstractEventLoop | None:
    loop = _running_loop()
    return None if loop is _thread.blocked_loop else loop


def run_blocking(coroutine: Coroutine[Any, Any, T]) -> T:
    outer, _thread.blocked_loop = _thread.blocked_loop, _running_loop()
    try:
        coroutine.send(None)
        coroutine.throw(TypeError("a callback that awaits needs cocoon_sandbox.aio"))
    except StopIteration as end:
        return cast(T, end.value)
    finally:
        _thread.blocked_loop = outer
    raise AssertionError("a blocking call has suspended")


async def wait(future: Future[Any], seconds: float) -> None:
    """Until it is done or the time has passed. Other tasks get a turn in either case."""
    loop = _loop()
    if loop is None:
        concurrent.futures.wait([future], seconds)
        return
    woken = asyncio.Event()

    def wake(_: object) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(woken.set)
    future.add_done_callback(wake)
    timer = loop.call_later(seconds, woken.set)
    try:
        await woken.wait()
    finally:
        timer.cancel()


async def result(future: Future[T], deadline: Deadline | None = None) -> T:
    while not future.done():
        await wait(future, deadline.step() if deadline else STEP_SECONDS)
    return future.result()


async def offload(call: Callable[[], T], deadline: Deadline, cleans_up: bool = False) -> T:
    """For blocking code that observes `deadline`. A cancelled task ends that deadline, and waits if the code `cleans_up`.
    An interrupt has no message of its own, so the deadline's outcome is logged."""
    try:
        return call() if _loop() is None else await _in_thread(call, deadline, cleans_up)
    except (KeyboardInterrupt, asyncio.CancelledError):
        if deadline.outcome:
            log.warning("%s: interrupted. %s", deadline.what, deadline.outcome)
        raise


async def _in_thread(call: Callable[[], T], deadline: Deadline, cleans_up: bool) -> T:
    running = in_background(call)
    try:
        return await result(running)
    except asyncio.CancelledError:
        deadline.cancel()
        if cleans_up:
            await wait(running, STEP_SECONDS)
        raise


async def complete(call: Callable[[], T]) -> T:
    """For blocking code that must finish even if the task is cancelled, or the program is about to exit."""
    return call() if _loop() is None else await result(in_background(call, delays_exit=True))


def from_thread(function: Callable[[T], Coroutine[Any, Any, None]], deadline: Deadline) -> Callable[[T], None]:
    """Lets offloaded code call back into the present task's loop."""
    loop = _loop()
    if loop is None:
        return lambda value: run_blocking(function(value))

    def call(value: T) -> None:
        running = asyncio.run_coroutine_threadsafe(function(value), loop)
        while not running.done():
            concurrent.futures.wait([running], deadline.step())
        running.result()
    return call
