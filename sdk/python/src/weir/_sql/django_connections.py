"""Closes a handler's connections. Django does that only between requests, and a handler has none."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

from asgiref.sync import SyncToAsync
from django.db import connections
from django.db.backends.signals import connection_created

from weir._calls import in_call, task_scopes, thread_cleanups
from weir._sql.failures import Failure, classify
from weir._sql.guard import guard_of
from weir._sql.sockets import has_input


def install() -> None:
    thread_cleanups.append(connections.close_all)
    task_scopes.append(_own_thread)
    connection_created.connect(_watch_in_call)


def check_others(reconnected: Any) -> None:
    """The restart that has ended one connection may have ended the thread's others, which `on_commit` hooks need."""
    for alias in connections:
        with suppress(Exception):  # the driver of an unused alias may be missing
            if alias != reconnected.alias:
                _close_if_lost(connections[alias])


def _close_if_lost(wrapper: Any) -> None:
    """Inside a transaction, a new connection would commit the later statements without the earlier ones."""
    if wrapper.connection is not None and wrapper.autocommit and not wrapper.is_usable():
        wrapper.close()


def close_if_dropped(wrapper: Any) -> None:
    """Saves a rare job from failing on a session that the server ended long ago. A healthy one costs no round trip."""
    guard = guard_of(wrapper.connection)
    if guard and has_input(partial(guard.descriptor, wrapper.connection)):
        _close_if_lost(wrapper)


def _watch_in_call(connection: Any, **_: object) -> None:
    if in_call.get():
        watch(connection)


def watch(connection: Any) -> None:
    if _execute not in connection.execute_wrappers:
        connection.execute_wrappers.insert(0, _execute)  # an open `execute_wrapper` block will remove the last one


def _execute(execute: Callable[..., object], sql: str, params: object, many: bool, context: dict[str, Any]) -> object:
    try:
        return execute(sql, params, many, context)
    except Exception as error:
        if classify(error) == Failure.DISCONNECTED:
            with suppress(Exception):
                _close_if_lost(context["connection"])
        raise


class Spares:
    """Connections of one alias that belong to no thread, and so outlast the one that has used them."""

    def __init__(self, alias: str) -> None:
        self._alias = alias
        self._idle: list[Any] = []

    @contextmanager
    def borrow(self) -> Iterator[Any]:
        idle = self._idle
        try:
            wrapper = idle.pop()
        except IndexError:
            wrapper = connections.create_connection(self._alias)
            wrapper.inc_thread_sharing()
        try:
            yield wrapper
        finally:
            idle.append(wrapper)
            if idle is not self._idle:  # `close` was called meanwhile
                _close_all(idle)

    def close(self) -> None:
        idle, self._idle = self._idle, []
        _close_all(idle)


def _close_all(wrappers: list[Any]) -> None:
    while wrappers:
        with suppress(Exception):  # another thread may have taken the last one
            wrappers.pop().close()


class _ThreadKey:
    """Identifies a thread of `sync_to_async`, which refers to it weakly."""


@contextmanager
def _own_thread() -> Iterator[None]:
    """Gives a task its own thread for `sync_to_async`. In the shared one, a shard that polls would starve the others.

    asgiref's `ThreadSensitiveContext` does the same, but its exit blocks the event loop until the thread is idle.
    """
    key: Any = _ThreadKey()
    SyncToAsync.thread_sensitive_context.set(key)
    try:
        yield
    finally:
        if executor := SyncToAsync.context_to_thread_executor.pop(key, None):
            with suppress(RuntimeError):  # the interpreter is exiting
                executor.submit(connections.close_all)
            executor.shutdown(wait=False)
