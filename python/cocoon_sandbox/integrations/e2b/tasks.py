"""Threads and tasks that belong to a request."""
import asyncio
import functools
from collections.abc import Awaitable, Callable
from typing import ParamSpec, TypeVar

from ..._deadline import in_background
from ..._waiting import result

P = ParamSpec("P")
T = TypeVar("T")


async def in_thread(function: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
    """A pool of threads would let one namespace's long waits delay the others. The limits on requests bound these."""
    return await result(in_background(functools.partial(function, *arguments, **options)))


async def first_of(*work: Awaitable[T]) -> T:
    """The outcome of the first that ends, once the others have been cancelled and have ended too."""
    tasks = [asyncio.ensure_future(each) for each in work]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    return next(task for task in tasks if task in done).result()
