"""Reports transactions that keep failing. A handler that logs its errors and calls again would otherwise look fine."""

import asyncio

from weir._errors import decisive, describe
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql.failures import TRANSIENT, CommitUnknown, RolledBack, classify, needs_repair

# After how long a database's failures count as a stall.
OUTAGE_STALL = 2.0
# An outage ends by itself if the handler makes no more calls, since it may simply have nothing to do.
OUTAGE_MEMORY = 60.0
# An application also rolls back on purpose, so its blocks must fail this often, and for this long.
ROLLBACKS_NEEDED, ROLLBACKS_STALL = 5, 30.0
# How long that report lasts without another failure. It covers the backoff of a handler that retries by itself.
ROLLBACKS_MEMORY = 600.0
# What a transaction sees of a timeout around it, or inside it.
TIMEOUTS = (asyncio.CancelledError, asyncio.TimeoutError, TimeoutError)


class Outage:
    """A shard's consecutive transactions that one database has failed."""

    def __init__(self) -> None:
        self._since: float | None = None

    def note_failure(self, shard: Shard, error: BaseException, began: float) -> None:
        cause = decisive(error)
        is_outage = classify(error) in TRANSIENT or isinstance(cause, (CommitUnknown, RolledBack))
        if is_outage or needs_repair(cause):
            detail = f"its transactions fail, most recently with this error: {describe(error)}"
        elif isinstance(cause, TIMEOUTS) and not shard.stopping.is_set():
            detail = "its transactions time out or are canceled before they commit"
        else:
            return
        is_first = self._since is None
        since = self._since or began
        self._since = since
        if is_outage or not is_first:  # a single other failure may be that of one request
            until = now() + OUTAGE_MEMORY
            ownership_of(shard).set_stall(self, "SHARD_DATABASE_WAIT", detail, since, OUTAGE_STALL, until)

    def note_commit(self, shard: Shard) -> None:
        self._since = None
        ownership_of(shard).clear_stall(self)


class Rollbacks:
    """A shard's consecutive blocks that have run without a commit, whatever the error.

    The count outlasts the report, so that a job that runs only now and then is reported too.
    """

    def __init__(self) -> None:
        self._count = 0
        self._since = 0.0
        self._writes = False  # one of them was not read-only
        self._progress = 0  # what the handler had reported by the end of the last

    def note_failure(
        self, shard: Shard, error: BaseException, began: float, progress_before: int, read_only: bool,
    ) -> None:
        """A handler that reports progress between two failures has expected them. Progress in a block is undone."""
        ownership = ownership_of(shard)
        if shard.stopping.is_set() or _is_response(error):
            return
        if not self._count or progress_before > self._progress:
            ownership.clear_stall(self)
            self._count, self._since, self._writes = 0, began, False
        self._count += 1
        self._writes |= not read_only
        self._progress = ownership.reported_progress
        if self._count >= ROLLBACKS_NEEDED and now() - self._since >= ROLLBACKS_STALL:
            detail = f"its last {self._count} transactions have all failed, most recently with this error: "
            until = now() + ROLLBACKS_MEMORY
            ownership.set_stall(self, "SHARD_TX_FAILING", detail + describe(error), self._since, until=until)

    def note_commit(self, shard: Shard, read_only: bool) -> None:
        """A handler that can read its next batch may still be unable to write it."""
        if self._count and not (read_only and self._writes):
            self._count = 0
            ownership_of(shard).clear_stall(self)


def _is_response(error: BaseException) -> bool:
    """A view raises these to answer a bad request. An HTTP client's error has a status too, but is a failure."""
    kinds = {(kind.__module__.partition(".")[0], kind.__name__) for kind in type(error).__mro__}
    if kinds & {("starlette", "HTTPException"), ("rest_framework", "APIException")}:
        return getattr(error, "status_code", 500) < 500
    return bool(kinds & {("django", "Http404"), ("django", "PermissionDenied"), ("django", "BadRequest")})
