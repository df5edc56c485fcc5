"""Rejects a write outside a fenced block.

Querysets and model instances outlive their block, and Django's connection stays usable. No block can see what leaves
it, so the check is on the statements.
"""

import inspect
import threading
from collections.abc import Callable
from contextvars import ContextVar
from types import FrameType
from typing import Any

from django.db.backends.signals import connection_created

from weir._calls import must_fence
from weir._errors import WeirError
from weir._sql import django_hooks, syntax
from weir._sql.guard import guard_of

allowed = ContextVar("weir_unfenced", default=False)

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
    return must_fence.get() or _opener.is_running()


def _execute(execute: Callable[..., object], sql: Any, params: object, many: bool, context: dict[str, Any]) -> object:
    wrapper = context["connection"]
    guard = guard_of(wrapper.connection)
    if guard and guard.block:
        return execute(sql, params, many, context)
    if not allowed.get() and _is_checked():
        text = sql.as_string(wrapper.connection) if hasattr(sql, "as_string") else sql
        if word := _SYNTAX.get(wrapper.vendor, syntax.POSTGRES[False]).writing(text):
            committed = "the block has committed, but in its on_commit hook, " if django_hooks.shard.get() else ""
            raise WeirError(
                "SHARD_TX_ENDED",
                f"{committed}this {word} statement would write outside the fence; run it inside weir.django.atomic("
                f"shard, {wrapper.alias!r}), or inside weir.django.unfenced() if a stale owner may run it too",
            )
    with django_hooks.interruptible(wrapper.connection):
        return execute(sql, params, many, context)
