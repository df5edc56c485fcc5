"""Reports a handler's queries outside its blocks that hang or keep failing.

A handler often looks for work before it opens a block. If it only logs the errors of that, no block would show them.
"""

import re
from collections.abc import Callable, Hashable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import wraps
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper

from weir._calls import must_fence
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import fenced
from weir._sql.failing import Attempt
from weir._sql.failures import Failure, classify
from weir._sql.sites import call_site

# A statement is recognized by its beginning, up to the first literal or parameter.
_VALUE = re.compile(r"\b\d|['%]")
_BEGINNING = 100


def install() -> None:
    """Django has neither a signal nor a wrapper for these failures, and any thread may have a connection."""
    BaseDatabaseWrapper.connect = _watching(BaseDatabaseWrapper.connect, "connecting to the database")
    BaseDatabaseWrapper.commit = _watching(BaseDatabaseWrapper.commit, "an unfenced commit at the database", call_site)


def _watching(
    method: Callable[[Any], None], kind: str, site: Callable[[], Hashable] = lambda: None,
) -> Callable[[Any], None]:
    @wraps(method)
    def call(wrapper: Any) -> None:
        shard = must_fence.get()
        with _watched(shard, f"{kind} {wrapper.alias!r}", site()) if isinstance(shard, Shard) else nullcontext():
            method(wrapper)

    return call


def watched(alias: str, sql: object) -> AbstractContextManager[None]:
    """The awaitable methods of the ORM all have one call site, so the statement is part of a query's identity."""
    shard = must_fence.get()
    if not isinstance(shard, Shard):
        return nullcontext()
    beginning = _VALUE.split(str(sql)[:_BEGINNING], maxsplit=1)[0]
    return _watched(shard, "a query outside a fenced block", (alias, call_site(), beginning))


@contextmanager
def _watched(shard: Shard, kind: str, site: Hashable) -> Iterator[None]:
    ownership = ownership_of(shard)
    attempt = Attempt(shard, kind, site)
    ownership.set_stall(attempt, "SHARD_DATABASE_WAIT", f"{kind} has not ended", now(), fenced.BLOCK_STALL)
    try:
        yield
    except Exception as error:
        attempt.failed(error, may_be_optional=classify(error) == Failure.DISCONNECTED)
        raise
    finally:
        ownership.clear_stall(attempt)
    attempt.succeeded()
