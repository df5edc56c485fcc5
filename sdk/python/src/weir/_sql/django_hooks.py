"""Runs Django's `on_commit` hooks. They follow the fenced transaction, but are still part of the shard's call."""

from contextlib import AbstractContextManager, nullcontext
from contextvars import ContextVar
from typing import Any

from weir._errors import WeirError
from weir._open_calls import Use
from weir._shard import Shard, ownership_of
from weir._sql.guard import guard_of
from weir._sql.sockets import interrupter

# The shard whose hooks are running.
shard: ContextVar[Shard | None] = ContextVar("weir_hook_shard", default=None)


def run(owner: Shard, wrapper: Any, hooks: list[Any]) -> None:
    """A hook's own error skips the later hooks, as in Django. A write that Weir has rejected does not."""
    refusal: Exception | None = None
    previous = shard.set(owner)
    try:
        for hook in hooks:
            wrapper.run_on_commit = [hook]
            try:
                wrapper.run_and_clear_commit_hooks()
            except WeirError as error:
                if error.reason != "SHARD_TX_ENDED":
                    raise
                refusal = refusal or error
    finally:
        shard.reset(previous)
    if refusal:
        raise refusal


def interruptible(connection: Any) -> AbstractContextManager[object]:
    """Lets a stop interrupt a hook's statement, as it does a transaction. A lock could otherwise end the process."""
    if (owner := shard.get()) is None:
        return nullcontext()
    guard = guard_of(connection)
    interrupt = interrupter(lambda: guard.descriptor(connection) if guard else connection.fileno())
    return Use(ownership_of(owner).calls, interrupt)
