"""Passes some of the package's context variables to the functions that a handler submits to a thread pool.

Copying the whole context would also change what the application and its framework see in the thread.
"""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from contextvars import ContextVar
from functools import cache, partial, wraps
from typing import Any

from weir._calls import in_call, must_fence

_variables: list[ContextVar[Any]] = []


def inherit(*variables: ContextVar[Any]) -> None:
    _variables.extend(variable for variable in variables if variable not in _variables)
    _wrap_submit()


def inheriting(function: Callable[..., Any]) -> Callable[..., Any]:
    return partial(_run, [variable.get() for variable in _variables], function)


@cache
def _wrap_submit() -> None:
    original = ThreadPoolExecutor.submit

    @wraps(original)
    def submit(pool: ThreadPoolExecutor, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        if in_call.get() or must_fence.get():  # a pool's function may submit further ones
            function = inheriting(function)
        return original(pool, function, *args, **kwargs)

    setattr(ThreadPoolExecutor, "submit", submit)


def _run(values: list[Any], function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    with ExitStack() as restore:
        for variable, value in zip(_variables, values):
            restore.callback(variable.reset, variable.set(value))
        return function(*args, **kwargs)
