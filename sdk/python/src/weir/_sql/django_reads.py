"""Reports a handler's queries outside its blocks that hang, keep failing or ask for no rows.

A handler often looks for work before it opens a block. If it only logs the errors of that, no block would show them.
"""

import re
import sys
from collections.abc import Callable, Hashable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import wraps
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models.sql.query import Query

from weir._calls import must_fence
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import fenced
from weir._sql.failing import Attempt
from weir._sql.failures import Failure, classify
from weir._sql.logged import tell_open_block
from weir._sql.sites import call_site
from weir._sql.zero_limit import note_limit

# A statement is recognized by its beginning, up to the first literal or parameter.
_VALUE = re.compile(r"\b\d|['%]")
_BEGINNING = 100
# The attribute by which the error of an unreachable database refers to its alias and attempt.
_ATTEMPT = "_weir_attempt"


def install() -> None:
    """Django has neither a signal nor a wrapper for these failures, and any thread may have a connection."""
    BaseDatabaseWrapper.connect = _watching(BaseDatabaseWrapper.connect, "connecting to the database")
    BaseDatabaseWrapper.commit = _watching(BaseDatabaseWrapper.commit, "an unfenced commit at the database", call_site)
    Query.set_limits = _noting_limit(Query.set_limits)


def _noting_limit(set_limits: Callable[..., None]) -> Callable[..., None]:
    """Django sends no query for `rows[:0]`. The page of an empty table is `rows[0:0]`."""
    @wraps(set_limits)
    def call(query: Any, low: int | None = None, high: int | None = None) -> None:
        shard = must_fence.get()
        if isinstance(shard, Shard) and low is None:
            note_limit(shard, is_zero=high == 0)
        set_limits(query, low, high)

    return call


def _watching(
    method: Callable[[Any], None], kind: str, site: Callable[[], Hashable] = lambda: None,
) -> Callable[[Any], None]:
    @wraps(method)
    def call(wrapper: Any) -> None:
        shard = must_fence.get()
        alias = wrapper.alias
        with _watched(shard, alias, f"{kind} {alias!r}", site()) if isinstance(shard, Shard) else nullcontext():
            method(wrapper)

    return call


def watched(alias: str, sql: object) -> AbstractContextManager[None]:
    """The awaitable methods of the ORM all have one call site, so the statement is part of a query's identity."""
    shard = must_fence.get()
    if not isinstance(shard, Shard):
        return nullcontext()
    if str(sql)[:6].upper() == "SELECT":
        _excuse_handled_error(alias)
    beginning = _VALUE.split(str(sql)[:_BEGINNING], maxsplit=1)[0]
    return _watched(shard, alias, "a query outside a fenced block", (alias, call_site(), beginning))


def _excuse_handled_error(alias: str) -> None:
    """Recognizes the fallback of an optional replica. If that read fails too, it is reported by itself."""
    error = sys.exc_info()[1]
    for wrapped in (error, error and error.__cause__):  # Django wraps an error of `connect`
        failed_alias, attempt = getattr(wrapped, _ATTEMPT, (alias, None))
        if attempt and failed_alias != alias:
            attempt.succeeded()


@contextmanager
def _watched(shard: Shard, alias: str, kind: str, site: Hashable) -> Iterator[None]:
    ownership = ownership_of(shard)
    attempt = Attempt(shard, kind, site)
    ownership.set_stall(attempt, "SHARD_DATABASE_WAIT", f"{kind} has not ended", now(), fenced.BLOCK_STALL)
    try:
        yield
    except Exception as error:
        if classify(error) != Failure.DISCONNECTED:
            attempt.failed(error)
        elif not tell_open_block(error):  # which sees whether a fallback or other rows succeed
            attempt.failed(error, may_be_optional=True)
            setattr(error, _ATTEMPT, (alias, attempt))
        raise
    finally:
        ownership.clear_stall(attempt)
    attempt.succeeded()
