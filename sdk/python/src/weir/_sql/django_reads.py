"""Reports a handler's queries outside its blocks that hang or keep failing.

A handler often looks for work before it opens a block. If it only logs the errors of that, no block would show them.
"""

import re
from collections.abc import Hashable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import wraps
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper

from weir._calls import must_fence
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import fenced
from weir._sql.failing import Attempt
from weir._sql.sites import call_site

# A statement is recognized by its beginning, up to the first literal or parameter.
_VALUE = re.compile(r"\b\d|['%]")
_BEGINNING = 100


def install() -> None:
    """Django has neither a signal nor a wrapper for a connection that fails, and any thread may open one."""
    original = BaseDatabaseWrapper.connect

    @wraps(original)
    def connect(wrapper: Any) -> None:
        shard = must_fence.get()
        kind = f"connecting to the database {wrapper.alias!r}"
        with _watched(shard, kind, None) if isinstance(shard, Shard) else nullcontext():
            original(wrapper)

    BaseDatabaseWrapper.connect = connect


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
        attempt.failed(error)
        raise
    finally:
        ownership.clear_stall(attempt)
    attempt.succeeded()
