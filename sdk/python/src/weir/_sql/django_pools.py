"""Makes a function that a handler passes to a thread pool a part of that handler.

A pool's thread has its own connections, so its writes would be neither fenced nor rejected.
"""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from contextvars import ContextVar
from functools import partial, wraps
from typing import Any

from weir._calls import in_call, must_fence
from weir._sql import django_writes

# Copying the whole context would also change what the application and Django see in the thread.
_INHERITED: tuple[ContextVar[Any], ...] = (in_call, must_fence, django_writes.allowed)


def install() -> None:
    original = ThreadPoolExecutor.submit

    @wraps(original)
    def submit(pool: ThreadPoolExecutor, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        if in_call.get():
            function = partial(_run, [variable.get() for variable in _INHERITED], function)
        return original(pool, function, *args, **kwargs)

    setattr(ThreadPoolExecutor, "submit", submit)


def _run(values: list[Any], function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    with ExitStack() as restore:
        for variable, value in zip(_INHERITED, values):
            restore.callback(variable.reset, variable.set(value))
        return function(*args, **kwargs)
