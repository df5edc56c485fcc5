"""Rejects a write outside a fenced block.

Querysets and model instances outlive their block, and Django's connection stays usable. No block can see what leaves
it, so the check is on the statements.
"""

import inspect
import sys
import threading
from collections.abc import Callable
from contextvars import ContextVar
from types import FrameType
from typing import Any

from django.db.backends.signals import connection_created

from weir._calls import must_fence
from weir._errors import WeirError, clip, describe
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import django_hooks, django_reads, syntax
from weir._sql.guard import guard_of

allowed = ContextVar("weir_unfenced", default=False)

# For how long health shows a rejected write. Commits do not end the report, because they do not make up for the write.
REJECTION_MEMORY = 600.0

_SYNTAX = {"mysql": syntax.MYSQL[True], "sqlite": syntax.SQLITE}


class _Opener(threading.local):
    """The outermost running function that has opened a block.

    Outside a handler, the check ends when that function returns. The thread then does unrelated work, as when a
    middleware saves the session after a view.
    """

    frame: FrameType | None = None

    def is_running(self) -> bool:
        frame = self.frame and inspect.currentframe()
        while frame and frame is not self.frame:
            frame = frame.f_back
        self.frame = frame
        return frame is not None


_opener = _Opener()


def install() -> None:
    connection_created.connect(watch)


def watch(connection: Any, **_: object) -> None:
    """Applies to every connection, because a thread of a pool can serve first a request and then a handler."""
    if _execute not in connection.execute_wrappers:
        connection.execute_wrappers.insert(0, _execute)  # an open `execute_wrapper` block will remove the last one


def check_until_return(frame: FrameType) -> None:
    if not _is_checked():
        _opener.frame = frame


def _is_checked() -> bool:
    return must_fence.get() is not None or _opener.is_running()


def _execute(execute: Callable[..., object], sql: Any, params: object, many: bool, context: dict[str, Any]) -> object:
    wrapper = context["connection"]
    guard = guard_of(wrapper.connection)
    if guard and guard.block:
        return execute(sql, params, many, context)
    if not allowed.get() and _is_checked():
        text = sql.as_string(wrapper.connection) if hasattr(sql, "as_string") else sql
        if word := _SYNTAX.get(wrapper.vendor, syntax.POSTGRES[False]).writing(text):
            raise _reject(word, wrapper.alias)
    with django_hooks.interruptible(wrapper.connection), django_reads.watched(wrapper.alias, sql):
        return execute(sql, params, many, context)


def _reject(word: str, alias: str) -> WeirError:
    """Also tells the leader, since a handler or a robust hook may only log the error, and lose the write unnoticed."""
    in_hook = django_hooks.shard.get()
    message = (
        f"this {word} statement would write outside the fence; run it inside weir.django.atomic(shard, {alias!r}), or "
        "inside weir.django.unfenced() if a stale owner may run it too"
    )
    if in_hook:
        message = f"the block has committed, but in its on_commit hook, {message}"
    if handled := sys.exc_info()[1]:  # an `except` block that records a failure would otherwise hide its cause
        message = f"{message}; it ran while this error was handled: {clip(describe(handled), 200)}"
    if isinstance(shard := in_hook or must_fence.get(), Shard):
        ownership_of(shard).renew_stall(__name__, "SHARD_TX_ENDED", message, now() + REJECTION_MEMORY)
    return WeirError("SHARD_TX_ENDED", message)
