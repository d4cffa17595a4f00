"""Threads and tasks that belong to a request."""
import asyncio
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")
_SHORT_BYTES = 8 << 10
# More than there can be requests, so that one namespace's long waits delay no other. Threads start on demand.
_waiters = ThreadPoolExecutor(4096)
_parser = ThreadPoolExecutor(1)  # more would only take the interpreter's lock from the event loop


async def in_thread(function: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
    return await asyncio.wrap_future(_waiters.submit(function, *arguments, **options))


async def parsed(parse: Callable[[bytes], T], data: bytes) -> T:
    """Long data is parsed outside the event loop."""
    return parse(data) if len(data) <= _SHORT_BYTES else await asyncio.wrap_future(_parser.submit(parse, data))


async def first_of(*work: Awaitable[T]) -> T:
    """The outcome of the first that ends, once the others have been cancelled and have ended too."""
    tasks = [asyncio.ensure_future(each) for each in work]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(task for task in tasks if task.done()).result()
    finally:
        try:
            await _cancel(tasks)
        finally:
            tasks.clear()  # a cycle through a traceback would keep the request's memory after its reservation


async def _cancel(tasks: Sequence[asyncio.Future[T]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
