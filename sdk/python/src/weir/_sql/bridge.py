"""Runs the fence's blocking code inside an asyncio task, so that threads and tasks share one implementation.

The code runs on a greenlet: a second stack in the same thread. At each `wait`, it hands an awaitable to the task, and
continues with the result or the exception, which may be a cancellation. SQLAlchemy supports asyncio in the same way.
"""

import inspect
from collections.abc import Awaitable, Callable, Coroutine
from functools import cache
from typing import Any, TypeVar

T = TypeVar("T")
Spawn = Callable[..., Coroutine[Any, Any, Any]]


@cache
def greenlets() -> Any:
    try:
        import greenlet
    except ImportError as error:
        raise ImportError("AsyncDatabase needs the package greenlet; install weir-shards[asyncio]") from error
    return greenlet


async def spawn(function: Callable[..., T], /, *args: Any) -> T:
    """Calls a function that may use `wait`."""
    child = greenlets().greenlet(function)
    child.gr_context = child.parent.gr_context
    passed = child.switch(*args)
    while not child.dead:
        try:
            outcome = await passed
        except BaseException as error:
            passed = child.throw(type(error), error, error.__traceback__)
        else:
            passed = child.switch(outcome)
    result: T = passed
    return result


def wait(awaitable: Awaitable[T]) -> T:
    """Is `await` for code below `spawn`, or below SQLAlchemy's `greenlet_spawn`."""
    result: T = greenlets().getcurrent().parent.switch(awaitable)
    return result


def blocking(function: Callable[..., Awaitable[T]]) -> Callable[..., T]:
    """Returns a function that waits for the result of a coroutine function."""
    def call(*args: Any) -> T:
        result = function(*args)
        if not inspect.isawaitable(result):
            raise TypeError(f"AsyncDatabase cannot await the result of {function!r}; use async def and an async driver")
        outcome: T = wait(result)
        return outcome

    setattr(call, "__wrapped__", function)  # `wraps` could also mark it as a coroutine function
    return call
