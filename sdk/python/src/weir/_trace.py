"""Wraps each fenced transaction in the context manager of `Config.trace`."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TypeVar

from weir._contexts import NOTHING

S = TypeVar("S")  # always a Shard, whose module imports this one


@dataclass
class Transaction:
    """Describes a transaction for `Config.trace`. Read `items` and `idle` once it has ended."""

    kind: str
    """Is "do", "poll", "consume", "every" or "once", or a step of `deliver`: "take", "send" or "mark"."""
    name: str = ""
    """The name of the cursor, the schedule or the barrier."""
    items: int = 0
    """The number of items, events or periods that it has committed."""
    idle: bool = False
    """A poll has committed without finding work."""


Tracer = Callable[[S, Transaction], AbstractContextManager[object]]

# A poll reaches its transaction through `run`, which a subclass may override, so no argument can carry this.
_next: ContextVar[Transaction | None] = ContextVar("weir_next_transaction", default=None)
# The kind, the name and a job's usual period, of the block that `labeled` has opened.
current_work = ContextVar("weir_current_work", default=("do", "", 0.0))


@contextmanager
def labeled(kind: str, name: str = "", period: float = 0.0) -> Iterator[Transaction]:
    """Describes the next transaction of the block."""
    transaction = Transaction(kind, name)
    _next.set(transaction)
    outer = current_work.get()
    current_work.set((kind, name, period))
    try:
        yield transaction
    finally:
        _next.set(None)
        current_work.set(outer)


def traced(tracer: Tracer[S] | None, shard: S) -> AbstractContextManager[None]:
    return _traced(tracer, shard) if tracer else NOTHING


@contextmanager
def _traced(tracer: Tracer[S], shard: S) -> Iterator[None]:
    transaction = _next.get() or Transaction("do")
    _next.set(None)
    failure = None
    with tracer(shard, transaction):
        try:
            yield
        except BaseException as error:
            failure, transaction.items = error, 0
            raise
        transaction.idle = transaction.kind not in ("do", "once") and transaction.items <= 0
    if failure:  # the tracer has swallowed it, which would make a rollback look like a commit
        raise failure
