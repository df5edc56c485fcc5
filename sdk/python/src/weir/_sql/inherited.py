"""Passes some of the package's context variables to the functions that a handler runs in other threads.

Copying the whole context would also change what the application and its framework see in the thread.
"""

import sys
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from contextvars import ContextVar
from functools import cache, partial, wraps
from typing import Any

from weir._calls import in_call, must_fence
from weir._jobs import submit_job
from weir._open_jobs import current_job, in_this_thread

_variables: list[ContextVar[Any]] = [in_call, must_fence, current_job]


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
        if not in_call.get() and not must_fence.get():
            return original(pool, function, *args, **kwargs)
        future: Future[Any] = submit_job(
            pool, function, sys._getframe(1), lambda: original(pool, inheriting(function), *args, **kwargs),
        )
        return future

    setattr(ThreadPoolExecutor, "submit", submit)


def _run(values: list[Any], function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    with ExitStack() as restore:
        for variable, value in zip(_variables, values):
            restore.callback(variable.reset, variable.set(value))
        with in_this_thread():
            return function(*args, **kwargs)
