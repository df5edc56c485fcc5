"""Reports transactions that keep failing. A handler that logs its errors and calls again would otherwise look fine."""

import asyncio
from collections.abc import Hashable

from weir._arrival import in_checkpoint
from weir._calls import in_call
from weir._errors import decisive, describe
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql.caught import Caught
from weir._sql.failures import TRANSIENT, CommitUnknown, RolledBack, classify, needs_repair
from weir._sql.streak import STREAK_LENGTH, STREAK_STALL, Streak

# After how long a database's failures count as a stall.
OUTAGE_STALL = 2.0
# What a transaction sees of a timeout around it, or inside it.
TIMEOUTS = (asyncio.CancelledError, asyncio.TimeoutError, TimeoutError)


class Outage:
    """A shard's consecutive transactions that one database has failed."""

    def __init__(self) -> None:
        self._streak: Streak | None = None

    def note_failure(self, shard: Shard, error: BaseException, began: float, has_run: bool) -> None:
        cause = decisive(error)
        is_outage = classify(error) in TRANSIENT or isinstance(cause, (CommitUnknown, RolledBack))
        if is_outage or needs_repair(cause):
            detail = f"its transactions fail, most recently with this error: {describe(error)}"
        elif isinstance(cause, TIMEOUTS) and not shard.stopping.is_set():
            detail = "its transactions time out or are canceled before they commit"
        else:
            if has_run:  # the database has served the block, whose error is its own
                self.end(shard)
            return
        streak = self._streak or Streak(began)
        self._streak = streak
        streak.extend()
        if is_outage or streak.count > 1:  # a single other failure may be that of one request
            ownership_of(shard).set_stall(self, "SHARD_DATABASE_WAIT", detail, streak.since, OUTAGE_STALL, streak.until)

    def end(self, shard: Shard) -> None:
        self._streak = None
        ownership_of(shard).clear_stall(self)


class Attempt:
    """One run of a block or its hooks. As in Go, a series of errors without a commit between them is reported."""

    def __init__(self, shard: Shard, kind: str, database: Hashable) -> None:
        self.began = now()
        self.caught: Caught | None = None  # of its blocks, once the application's code has entered one
        self._shard = shard
        self._kind = kind
        self._key = (kind, database)
        self._progress = ownership_of(shard).reported_progress

    def __enter__(self) -> "Attempt":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """Tells health how the application's code has ended, if it has run."""
        if in_checkpoint.get():
            return
        if error is None:
            self.succeeded()
        elif self.caught:
            self.failed(error)

    def succeeded(self) -> None:
        ownership = ownership_of(self._shard)
        if ownership.attachments.pop(self._key, None):
            ownership.clear_stall(self._key)

    def failed(self, error: BaseException) -> None:
        """Outside the handler's context, the block may serve a client, who has caused the error and is told of it."""
        if self._shard.stopping.is_set() or not in_call.get():
            return
        ownership = ownership_of(self._shard)
        earlier: Streak | None = ownership.attachments.get(self._key)
        # Progress between two blocks says that the handler works. That during a block was rolled back.
        if earlier and self._progress > earlier.progress:
            self.succeeded()
        streak: Streak = ownership.attachments.setdefault(self._key, Streak(self.began))
        streak.extend()
        streak.progress = ownership.reported_progress
        if streak.count >= STREAK_LENGTH:
            detail = f"{self._kind} has failed {streak.count} times in a row, most recently with this error"
            detail = f"{detail}: {describe(error)}"
            ownership.set_stall(self._key, "SHARD_TX_FAILING", detail, streak.since, STREAK_STALL, streak.until)
