"""Lets work whose last transaction was slow queue for half of the pool. Go's shardsql/slow.go explains why."""

import math
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import ExitStack, contextmanager
from typing import NamedTuple
from weakref import WeakKeyDictionary

from weir._arrival import at_barrier, in_checkpoint
from weir._calls import in_call
from weir._lease import now
from weir._shard import Shard, ownership_of, participant_of
from weir._sql.polling import Loop, current_loop
from weir._sql.share import Share, Turn, half_of
from weir._sql.waits import Waits
from weir._trace import current_work

# For how long a slow transaction keeps its connection, from the start of its block.
SLOW_AFTER = 1.0
# The number of quick transactions in a row that end the queueing. One may only be an empty poll between two batches.
QUICK_RUNS = 2
# Bounds the memory for shards that have left the worker.
REMEMBERED = 1 << 16
STALL_AFTER = 3.0
STALL = ("its transactions have been slow, so it waits with other such shards for half of the pool; move slow calls "
         "out of them")
IN_LOOPS = ("poll", "consume", "take", "mark")


class Record(NamedTuple):
    owed: int = 0
    """The quick transactions that are still needed."""
    patience: float = 0.0
    until: float = 0.0
    """When the patience ends."""


_lock = threading.Lock()
# These outlast an ownership, since a handler that hangs is started again.
records: dict[Hashable, Record] = {}
# By the pool's share for jobs, which stands for the pool.
_shares: WeakKeyDictionary[Share, Share] = WeakKeyDictionary()


def slow_share(jobs: Share) -> Share:
    with _lock:
        return _shares.setdefault(jobs, Share())


class Work:
    """The transactions of one loop of a shard, or all those outside its loops, at one database."""

    def __init__(self, shard: Shard, database: Hashable, schedule: str = "") -> None:
        kind, name, period = ("every", schedule, 0.0) if schedule else current_work.get()
        self.is_job = kind == "every"
        self._slow_after = math.inf if self.is_job and not period else max(SLOW_AFTER, period / 2)  # it may be unknown
        self._shard = shard
        self._key = (database, shard.group, shard.name, kind, name)
        self._in_loop = kind in IN_LOOPS
        is_action = at_barrier.get() or in_checkpoint.get()
        is_request = not (self._in_loop or self.is_job or in_call.get())  # its client waits
        self._counts = not is_action and not is_request

    def is_slow(self) -> bool:
        return bool(self._counts and records and self._key in records)

    def waits_until(self) -> float:
        """Returns the time at which slow work continues without a turn."""
        return records.get(self._key, Record()).until

    def note(self, took: float) -> None:
        is_slow = took >= self._slow_after
        if not (self._counts if is_slow else self.is_slow()):
            return
        if ownership_of(self._shard).loss():  # a paused process has lost its lease, and says nothing about the work
            return
        with _lock:
            record = records.pop(self._key, Record())
            if is_slow:
                patience = 2 * record.patience + took
                records[self._key] = Record(QUICK_RUNS, patience, now() + patience)
            elif record.owed > 1:
                records[self._key] = record._replace(owed=record.owed - 1)
            if len(records) > REMEMBERED:
                del records[next(iter(records))]

    @contextmanager
    def turn(self, jobs: Share, pool_size: float, waits: Waits) -> Iterator[None]:
        """The wait counts as sleep, and a loop arrives at barriers meanwhile. A stop ends it, for a last commit."""
        with ExitStack() as held:
            if pool_size < math.inf:
                with self._waiting(waits) as (woken, arrive):
                    self._take(held, Turn(slow_share(jobs), self._shard, woken), half_of(pool_size, ""), arrive)
                awake = ownership_of(self._shard).awake_loops
                awake.add(self)  # or a call that waits beside it would hide that it hangs
                held.callback(awake.discard, self)
            yield

    def _take(self, held: ExitStack, turn: Turn, size: int, arrive: Callable[[], bool] | None) -> None:
        participant = participant_of(self._shard)

        def is_asked() -> bool:
            """Outside a loop, the shard arrives only after this call, which takes no turn while others are stopped."""
            known = participant.barriers.newest
            interrupts = arrive is not None if self._in_loop else not known.is_checkpoint
            return interrupts and participant.is_asked_by(known)

        while not held.enter_context(turn.take(size, is_asked, self.waits_until())):
            if not arrive or self._shard.stopping.is_set():
                return
            held.close()
            arrive()

    @contextmanager
    def _waiting(self, waits: Waits) -> Iterator[Loop]:
        shard, ownership = self._shard, ownership_of(self._shard)
        with ExitStack() as waiting:
            ownership.set_stall(self, "SHARD_DATABASE_WAIT", STALL, now(), STALL_AFTER)
            waiting.callback(ownership.clear_stall, self)
            if not (loop := current_loop() if self._in_loop else None):
                loop = waits.event(), None
                waiting.enter_context(shard.stopping.also_setting(loop[0]))
                waiting.enter_context(participant_of(shard).signal.also_setting(loop[0]))
                waiting.callback(ownership.awake_loops.discard, loop[0])
            yield loop
