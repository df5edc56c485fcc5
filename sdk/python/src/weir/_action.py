"""Runs `Config.on_barrier` or `Config.on_checkpoint` for a shard that has the leader's permission."""

import inspect
import re
from collections.abc import Callable
from typing import Any

from weir._arrival import Arrival, Barrier, Record, at_barrier, in_checkpoint
from weir._barriers import KnownBarrier, pair_of
from weir._calls import Call, Caller, is_async
from weir._errors import WeirError
from weir._lease import now
from weir._log import log
from weir._open_calls import OpenCalls
from weir._ownership import CHECKPOINT_ACTION
from weir._shard import Shard, ownership_of, participant_of
from weir.v1.session_pb2 import BarrierOrder

MIN_DELAY, MAX_DELAY = 0.1, 5.0
# The token in the name of one of the interval's checkpoints.
INTERVAL_NAME = re.compile(r"interval-([0-9]+)")


def _require_commit(is_found: object) -> None:
    """Without the commit, a shard that finds the marker again would wait for others that never return to it."""
    if not is_found:
        raise WeirError("BARRIER_ONCE_MISUSED", "the action has succeeded, but Config.barrier_committed does not find "
                        "its commit; use the database of the action's last once")


class Action:
    """Repeats the action until it succeeds or the shard is stopped. Another shard would only run the same code.

    The worker's loop calls all methods.
    """

    def __init__(self, function: Callable[[Shard, Barrier], Any] | None, caller: Caller, shard: Shard) -> None:
        self.call: Call | None = None  # while an attempt runs
        self._function = function
        self._caller = caller
        self._shard = shard
        self._ownership = ownership_of(shard)
        self._participant = participant_of(shard)
        self._known: KnownBarrier | None = None  # until its action has succeeded
        self._order = BarrierOrder()
        self._record = Record(0)
        self._is_cancelled = False
        self._has_succeeded = False
        self._since = self._retry_at = self._delay = 0.0

    def cancel(self) -> None:
        if self.call and not self._is_cancelled:
            self._shard.stopping.set()
            self.call.cancel_task()
        self._is_cancelled = True

    def is_pending(self) -> bool:
        return self.call is not None or self._known is not None

    def advance(self) -> None:
        if self.call:
            self.call.end_if_loop_is_closed()
            if not self.call.done:
                return
            self._finish(self.call)
        self._follow(self._subject())
        if self._known and self._function and now() >= self._retry_at and self._may_run():
            self._start(self._function, self._known)

    def _stall_source(self) -> object:
        return self

    def _subject(self) -> KnownBarrier | None:
        return self._participant.waits_at

    def _publish(self, barrier: Barrier | None) -> None:
        """Tells `once` and the shard's waits which attempt is running."""
        self._participant.action = barrier

    def _may_run(self) -> bool:
        return not (self._is_cancelled or self._shard.stopping.is_set() or self._ownership.loss())

    def _follow(self, known: KnownBarrier | None) -> None:
        order = known.write if known and known.is_open else None
        if order is None or pair_of(order.pairs[0]) != self._participant.pair:
            if self._known:
                self._known = None
                self._ownership.clear_stall(self._stall_source())
        elif order is not self._order:
            self._known, self._order = known, order
            self._since, self._retry_at, self._delay = now(), 0.0, MIN_DELAY

    def _start(self, function: Callable[[Shard, Barrier], Any], known: KnownBarrier) -> None:
        order, name = self._order, known.name
        committed = self._ownership.tenure.barrier_committed if known.is_in_stream else None
        arrived = [a.token for a in order.arrivals]
        # The barrier's number begins again in a new or restored group. Tokens never do.
        self._record = Record((max(arrived, default=0) + order.key.at.ts * 1_000_003) % 2**63)
        self._record.is_checkpoint = order.checkpoint
        if order.checkpoint and (match := INTERVAL_NAME.fullmatch(name)):
            self._record.instance, self._record.is_of_interval = int(match[1]), True
        # A server of release 0.7.0 names no owners. The action would shut nobody out, so the arrivals stand in.
        self._record.owners = frozenset(order.owner_tokens or arrived)
        self._record.newest_token = order.newest_token or max(arrived, default=0)
        self._record.server_runs = tuple((a.token, a.server_runs) for a in order.arrivals)
        barrier = Barrier(name, tuple(Arrival(a.shard, a.count, a.value) for a in order.arrivals),
                          token=order.token, sequence=order.key.at.ts, watermark=order.watermark, _record=self._record)

        def enter() -> None:
            at_barrier.set(True)
            in_checkpoint.set(barrier if order.checkpoint else None)

        def in_thread(shard: Shard) -> object:
            enter()
            result = function(shard, barrier)
            if committed and not is_async(committed):  # nothing in this thread could await it
                _require_commit(committed(shard, name))
            return self._returned(result)

        async def in_task(shard: Shard) -> object:
            enter()
            result = await function(shard, barrier)
            if committed:
                found = committed(shard, name)
                _require_commit(await found if inspect.isawaitable(found) else found)
            return self._returned(result)

        self._has_succeeded = False
        self._publish(barrier)
        self.call = self._caller.start(in_task if is_async(function) else in_thread, self._shard, inner=OpenCalls())

    def _returned(self, result: object) -> object:
        """A function must return when its shard is stopped, so a return says nothing about its work from then on."""
        self._has_succeeded = self._may_run()
        return result

    def _finish(self, call: Call) -> None:
        self.call = None
        self._publish(None)
        self._participant.signal.notify()
        known = self._known
        record = self._record
        if known and (record.store_restarted or (self._has_succeeded and call.error is None)):
            self._participant.barriers.report_written(known, self._order, record.has_namesake, record.store_restarted)
            self._known = None
            self._ownership.clear_stall(self._stall_source())
        elif known and self._may_run():
            log.warning("the action of barrier %r has failed, and is repeated until it succeeds", known.name,
                        exc_info=call.error)
            detail = f"the action of barrier {known.name!r} fails: {call.detail}"
            self._ownership.set_stall(self._stall_source(), "BARRIER_ACTION_FAILED", detail, self._since)
            self._retry_at = now() + self._delay
            self._delay = min(2 * self._delay, MAX_DELAY)


class CheckpointAction(Action):
    """Any running shard can get it. A stale attempt is fenced by its token, so nothing waits for one to return."""

    def advance(self) -> None:
        known = self._known
        if self.call and known and not (known.is_open and known is self._subject()):
            self.call.cancel_task()
            self.call = None
            self._publish(None)
        super().advance()

    def _stall_source(self) -> object:
        return CHECKPOINT_ACTION

    def _subject(self) -> KnownBarrier | None:
        known = self._participant.barriers.newest
        return known if known.is_checkpoint else None

    def _publish(self, barrier: Barrier | None) -> None:
        self._participant.checkpoint_action = barrier
