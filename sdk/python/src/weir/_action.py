"""Runs `Config.on_barrier` for a shard that has the leader's permission."""

from collections.abc import Callable
from typing import Any

from weir._arrival import Arrival, Barrier, Record, at_barrier
from weir._barriers import Meeting, pair_of
from weir._calls import Call, Caller, is_async
from weir._lease import now
from weir._log import log
from weir._open_calls import OpenCalls
from weir._shard import Shard, ownership_of, participant_of
from weir.v1.session_pb2 import BarrierOrder

MIN_DELAY, MAX_DELAY = 0.1, 5.0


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
        self._meeting: Meeting | None = None  # until its action has succeeded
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
        return self.call is not None or self._meeting is not None

    def advance(self) -> None:
        if self.call:
            self.call.end_if_loop_is_closed()
            if not self.call.done:
                return
            self._finish(self.call)
        self._follow(self._participant.meeting)
        if self._meeting and self._function and now() >= self._retry_at and self._may_run():
            self._start(self._function, self._meeting.name)

    def _may_run(self) -> bool:
        return not (self._is_cancelled or self._shard.stopping.is_set() or self._ownership.loss())

    def _follow(self, meeting: Meeting | None) -> None:
        order = meeting.write if meeting and meeting.is_open else None
        if order is None or pair_of(order.pairs[0]) != self._participant.pair:
            if self._meeting:
                self._meeting = None
                self._ownership.clear_stall(self)
        elif order is not self._order:
            self._meeting, self._order = meeting, order
            self._since, self._retry_at, self._delay = now(), 0.0, MIN_DELAY

    def _start(self, function: Callable[[Shard, Barrier], Any], name: str) -> None:
        order = self._order
        arrived = [a.token for a in order.arrivals]
        # The barrier's number begins again in a new or restored group. Tokens never do.
        self._record = Record((max(arrived, default=0) + order.key.at.ts * 1_000_003) % 2**63)
        # A server of release 0.7.0 names no owners. The action would shut nobody out, so the arrivals stand in.
        self._record.owners = frozenset(order.owner_tokens or arrived)
        self._record.newest_token = order.newest_token or max(arrived, default=0)
        barrier = Barrier(name, tuple(Arrival(a.shard, a.count, a.value) for a in order.arrivals),
                          token=order.token, sequence=order.key.at.ts, watermark=order.watermark, _record=self._record)

        def in_thread(shard: Shard) -> object:
            at_barrier.set(True)
            return self._returned(function(shard, barrier))

        async def in_task(shard: Shard) -> object:
            at_barrier.set(True)
            return self._returned(await function(shard, barrier))

        self._has_succeeded = False
        self._participant.action = barrier
        self.call = self._caller.start(in_task if is_async(function) else in_thread, self._shard, inner=OpenCalls())

    def _returned(self, result: object) -> object:
        """A function must return when its shard is stopped, so a return says nothing about its work from then on."""
        self._has_succeeded = self._may_run()
        return result

    def _finish(self, call: Call) -> None:
        self.call = self._participant.action = None
        self._participant.signal.notify()
        meeting = self._meeting
        if meeting and self._has_succeeded and call.error is None:
            self._participant.barriers.report_written(meeting, self._order, self._record.has_namesake)
            self._meeting = None
            self._ownership.clear_stall(self)
        elif meeting and self._may_run():
            log.warning("the action of barrier %r has failed; all shards wait until it succeeds", meeting.name,
                        exc_info=call.error)
            detail = f"the action of barrier {meeting.name!r} fails: {call.detail}"
            self._ownership.set_stall(self, "BARRIER_ACTION_FAILED", detail, self._since)
            self._retry_at = now() + self._delay
            self._delay = min(2 * self._delay, MAX_DELAY)
