"""The shards of one incarnation: "Orders" and "The running set" in docs/reference/protocol.md."""

import math
from collections import deque
from dataclasses import dataclass
from functools import cached_property, partial
from typing import NamedTuple

from weir._barriers import Barriers, pair_of
from weir._config import check_count
from weir._lease import Period, now
from weir._ownership import Ownership, Tenure
from weir._runner import Handlers, Runner
from weir._shard import Shard, ownership_of, participant_of
from weir._stopping import StopCause
from weir._warmup import WarmUps
from weir.v1 import session_pb2 as pb

MASK = 2**64 - 1
MAX_PROGRESS_ENTRIES = 256
# Starting a thread waits for the interpreter's lock, which is slow among busy handlers. After this time, further starts
# wait for the next round, so that they do not hold up a heartbeat.
STARTS_FOR = 0.1
RETRANSMIT_EVERY = 0.5
# A handler that simply runs needs attention only for its deadlines and stalls. A sweep looks at all of those, and the
# next is due after this time for each shard. A few hundred shards are thus still swept in every periodic round.
SWEEP_REST, MAX_SWEEP_REST = 0.0002, 0.5
STOP_CAUSES = {cause.value: cause for cause in StopCause}


def pair_hash(dispatcher: int, epoch: int) -> int:
    def fold(a: int, b: int) -> int:
        return (a * b >> 64) ^ (a * b & MASK)

    x = fold(dispatcher ^ 0x6A09E667F3BCC909, 0xBB67AE8584CAA73B)
    return fold(x ^ epoch, 0x3C6EF372FE94F82B) ^ fold((epoch + 0xA54FF53A5F1D36F1) & MASK, x | 1)


class Progress(NamedTuple):
    """The fields of a shard's entry in a heartbeat whose change calls for another entry."""

    rows: int = 0
    idle: bool = False
    stall_reason: str = ""
    stall_detail: str = ""
    cursors: str = ""
    notes: str = ""
    shard_lag_ms: int | None = None
    long_write: bool = False


@dataclass
class Placement:
    """A pair, from its first order until its final report is acknowledged."""

    dispatcher: int
    epoch: int
    work: pb.Work
    runner: Runner | None = None  # set until the final report
    stop_reason: str | None = None
    reported_running: bool = False
    ended: bool = False
    report: pb.PlacementReport | None = None  # not yet acknowledged
    report_due: float = 0.0
    in_running_set: bool = False
    progress_sent: Progress | None = None
    progress_sent_at: float = 0.0
    reached: int = 0  # for the watermark, as of the last heartbeat

    @cached_property
    def hash(self) -> int:
        return pair_hash(self.dispatcher, self.epoch)

    def is_settled(self) -> bool:
        """Reports whether the handler runs, and the leader knows that."""
        return self.in_running_set and self.runner is not None and self.runner.is_undisturbed()

    def stop(self, reason: str) -> None:
        if self.stop_reason is None:
            self.stop_reason = reason
        if self.runner:
            self.runner.stop(reason)

    def set_report(self, report: pb.PlacementReport) -> None:
        report.placement.dispatcher = self.dispatcher
        report.placement.epoch = self.epoch
        self.report = report
        self.report_due = 0.0
        self.ended = report.what != pb.REPORT_KIND_RUNNING

    def has_urgent_news(self) -> bool:
        """Reports whether a stall has begun or ended since the last heartbeat, or a cursor or a note is new."""
        if not self.runner or not self.in_running_set:
            return False
        ownership = ownership_of(self.runner.shard)
        stall = ownership.report()
        sent = self.progress_sent or Progress()
        to_record = ownership.cursors.unrecorded(), ownership.notes.for_heartbeat
        return (stall.reason if stall else "") != sent.stall_reason or to_record != (sent.cursors, sent.notes)

    def works(self) -> bool:
        """Reports whether the handler has made progress, or has said that it is ready."""
        if not self.runner:
            return False
        ownership = ownership_of(self.runner.shard)
        return ownership.has_worked or ownership.has_reported_ready

    def has_first_lag(self) -> bool:
        """Reports whether the shard has a lag, and this session has carried none for it."""
        if not self.runner or not self.in_running_set:
            return False
        sent = self.progress_sent or Progress()
        return sent.shard_lag_ms is None and ownership_of(self.runner.shard).lag_ms is not None

    def describe(self, shard: Shard, heartbeat: pb.Heartbeat) -> None:
        """Adds the shard's progress to a heartbeat, if it has changed."""
        ownership = ownership_of(shard)
        stall = ownership.report()
        load = shard.load & MASK
        progress = Progress(
            rows=load, idle=not load and ownership.has_worked, stall_reason=stall.reason if stall else "",
            stall_detail=stall.detail if stall else "", cursors=ownership.cursors.unrecorded(),
            notes=ownership.notes.for_heartbeat, shard_lag_ms=ownership.reported_lag_ms(),
            long_write=ownership.in_long_write(),
        )
        if progress == self.progress_sent:
            return
        self.progress_sent = progress
        self.progress_sent_at = now()
        heartbeat.progress.add(
            dispatcher=self.dispatcher, epoch=self.epoch, lag_ms=-1,
            state_age_ms=int((now() - stall.since) * 1000) if stall else 0, **progress._asdict(),
        )


def set_hash(placements: list[Placement]) -> int:
    return sum(p.hash for p in placements) & MASK


class Placements:
    """Turns orders into handlers, and their results into reports."""

    def __init__(self, handlers: Handlers, tenure: Tenure, barriers: Barriers) -> None:
        self._handlers = handlers
        self._barriers = barriers
        self._tenure = tenure
        warm_up = handlers.config.warm_up
        self._warm_ups = WarmUps(warm_up, handlers.caller, tenure.lease) if warm_up else None
        self._tracked: dict[tuple[int, int], Placement] = {}
        # Each round visits the placements that are not settled, so that its cost does not grow with the others.
        self._unsettled: dict[tuple[int, int], Placement] = {}
        self._lost: deque[tuple[int, int]] = deque()  # any thread adds the pair whose ownership it has ended
        self._visited: list[Placement] = []  # by the latest round
        self._sweep_at = 0.0
        self._period: Period | None = None  # of the latest round
        self._busy: set[str] = set()  # the names of the shards that have a runner
        self._min_term = 0
        self._min_index = 0
        self._applied = (0, 0)
        self._has_numbers = False  # a handler has reported one for the watermark
        self._sent_works, self._sent_shards = False, 0  # in the latest heartbeat
        self.leaving = False
        self.newest_token = 0  # that a store has reported

    def on_orders(self, orders: pb.Orders) -> None:
        if orders.term < self._min_term or orders.index < self._min_index:
            return
        self._min_term = orders.term
        self._min_index = orders.index
        for order in orders.orders:
            self._on_order(order)
        for barrier in orders.barriers:
            self._barriers.obey(barrier)
            if barrier.action == pb.BARRIER_ACTION_WRITE:
                for pair in barrier.pairs:
                    self._unsettle(pair_of(pair))
        if not orders.more:
            self._applied = (orders.term, orders.index)

    def _on_order(self, order: pb.Order) -> None:
        if order.kind in (pb.ORDER_KIND_START, pb.ORDER_KIND_WARM_UP):
            check_count(self._handlers.config, order.work.shard_count)  # the group may have been created again
        if order.kind == pb.ORDER_KIND_WARM_UP and self._warm_ups:
            if self.leaving:
                self._warm_ups.keep(order.dispatcher)
            else:
                self._warm_ups.on_order(order)
        if order.kind in (pb.ORDER_KIND_START, pb.ORDER_KIND_STOP):
            pair = (order.dispatcher, order.epoch)
            placement = self._tracked.setdefault(pair, Placement(*pair, order.work))
            self._unsettle(pair)
            if order.kind == pb.ORDER_KIND_STOP:
                if placement.runner and not placement.runner.shard.stopping.is_set():
                    placement.runner.shard.stop_cause = STOP_CAUSES.get(order.stop_cause)
                placement.stop("")

    def _unsettle(self, pair: tuple[int, int]) -> None:
        if placement := self._tracked.get(pair):
            self._unsettled[pair] = placement

    def on_report_ack(self, ack: pb.ReportAck) -> None:
        for reported in ack.pairs:
            pair = (reported.pair.dispatcher, reported.pair.epoch)
            placement = self._tracked.get(pair)
            if placement is None:
                continue
            if reported.what == pb.REPORT_KIND_RUNNING:
                placement.in_running_set = True
            if placement.report is None or placement.report.what != reported.what:
                continue
            placement.report = None
            if placement.ended:
                del self._tracked[pair], self._unsettled[pair]
                self._min_term = max(self._min_term, ack.term)
                self._min_index = max(self._min_index, ack.index)

    def on_new_session(self) -> None:
        for placement in self._tracked.values():
            placement.report_due = 0.0
            placement.progress_sent = None
        if self._warm_ups:
            self._warm_ups.on_new_session()

    def leave(self) -> None:
        """Gives up the shards that are on their way here, except the warm ones, whose owners may be stopping."""
        self.leaving = True
        if self._warm_ups:
            self._warm_ups.discard_unready()

    def has_work_to_hand_over(self) -> bool:
        return bool(self.runners() or (self._warm_ups and not self._warm_ups.is_empty()))

    def stop_all(self, reason: str) -> None:
        self.leaving = True
        if self._warm_ups:
            self._warm_ups.discard_all()
        for placement in self._tracked.values():
            placement.stop(reason)
        self._unsettled.update(self._tracked)

    def runners(self) -> list[Runner]:
        """Any thread may call this."""
        return [runner for placement in self._tracked.copy().values() if (runner := placement.runner)]

    def shards(self) -> list[Shard]:
        """Any thread may call this."""
        return [runner.shard for runner in self.runners()]

    def all_ended(self) -> bool:
        return all(placement.ended for placement in self._tracked.values())

    def only_hung_remain(self) -> bool:
        """Reports whether all that can be handed over has been."""
        remaining = self._tracked.values()
        return bool(remaining) and all(placement.runner and placement.runner.hung for placement in remaining)

    def advance(self, period: Period) -> None:
        """Starts the placements that may start, and ends those whose handlers have returned."""
        first_start = math.inf
        self._visited = self._due(period)
        for placement in self._visited:
            if not placement.ended and (not placement.runner or placement.runner.is_about_to_start()):
                if placement.stop_reason is None and now() - first_start > STARTS_FOR:
                    continue
                first_start = min(first_start, now())
                if not placement.runner:
                    self._start(placement, period)
            if placement.runner:
                self._follow(placement, placement.runner)
        self._unsettled = {(p.dispatcher, p.epoch): p for p in self._visited if not p.is_settled()}

    def _due(self, period: Period) -> list[Placement]:
        """A lapse must stop every handler at once, also if a renewal has already followed it."""
        while self._lost:
            self._unsettle(self._lost.popleft())
        has_lapsed = period is not self._period or not period.valid(self._tenure.max_write)
        self._period = period
        if not has_lapsed and now() < self._sweep_at:
            return list(self._unsettled.values())
        self._sweep_at = now() + min(SWEEP_REST * len(self._tracked), MAX_SWEEP_REST)
        return list(self._tracked.values())

    def _start(self, placement: Placement, period: Period) -> None:
        work = placement.work
        if placement.stop_reason is not None:
            placement.set_report(pb.PlacementReport(what=pb.REPORT_KIND_STOPPED, reason=placement.stop_reason))
        elif work.shard in self._busy:
            placement.set_report(pb.PlacementReport(what=pb.REPORT_KIND_START_FAILED, reason="CLOSING"))
        elif period.valid(self._tenure.max_write):
            pair = (placement.dispatcher, placement.epoch)
            ownership = Ownership(self._tenure, period, work.cursors, work.notes, partial(self._lost.append, pair))
            shard = Shard(work, placement.epoch, ownership)
            participant_of(shard).join(self._barriers, pair, work.barrier)
            warm_up = self._warm_ups.adopt(placement.dispatcher, work) if self._warm_ups else None
            placement.runner = Runner(self._handlers, shard, warm_up)
            self._busy.add(work.shard)

    def _follow(self, placement: Placement, runner: Runner) -> None:
        if report := runner.advance():
            placement.runner = None
            self._busy.remove(placement.work.shard)
            self._barriers.leave((placement.dispatcher, placement.epoch))
            self.newest_token = max(self.newest_token, report.newer_token)
            placement.set_report(report)
        elif ownership_of(runner.shard).is_ready and not placement.reported_running:
            placement.reported_running = True
            placement.set_report(pb.PlacementReport(what=pb.REPORT_KIND_RUNNING))

    def due_reports(self) -> list[pb.PlacementReport]:
        reports = self._warm_ups.advance() if self._warm_ups else []
        for placement in self._unsettled.values():
            if placement.report and placement.report_due <= now():
                placement.report_due = now() + RETRANSMIT_EVERY
                reports.append(placement.report)
        return reports

    def pairs(self) -> pb.PairList:
        return pb.PairList(pairs=[pb.Pair(dispatcher=dispatcher, epoch=epoch) for dispatcher, epoch in self._tracked])

    def have_urgent_news(self) -> bool:
        """The leader also waits for the first handler that works, and for the end of a drain."""
        has_begun_to_work = not self._sent_works and any(placement.works() for placement in self._visited)
        is_emptied = self._sent_shards > 0 and not self._tracked
        return has_begun_to_work or is_emptied or any(placement.has_urgent_news() for placement in self._visited)

    def have_lags_left(self, heartbeat: pb.Heartbeat) -> bool:
        """Reports whether the heartbeat just described had no room for the first lag of some shard."""
        is_full = len(heartbeat.progress) == MAX_PROGRESS_ENTRIES
        return is_full and any(p.has_first_lag() for p in self._tracked.values())

    def describe(self, heartbeat: pb.Heartbeat) -> None:
        """Adds the applied orders, the running set, the loads and the stalls to a heartbeat."""
        running = [placement for placement in self._tracked.values() if placement.in_running_set]
        heartbeat.orders_term, heartbeat.orders_index = self._applied
        heartbeat.watchers.CopyFrom(self._tenure.watchers)
        heartbeat.dispatchers = self._sent_shards = len(running)
        heartbeat.works = self._sent_works = any(placement.works() for placement in self._tracked.values())
        heartbeat.set_hash = set_hash(running)
        heartbeat.crews.extend(self._crews(running))
        for placement in sorted(running, key=lambda p: p.progress_sent_at):
            if placement.runner and len(heartbeat.progress) < MAX_PROGRESS_ENTRIES:
                placement.describe(placement.runner.shard, heartbeat)

    def _crews(self, running: list[Placement]) -> list[pb.Crew]:
        """There are two while the shards of a removed group stop beside those of its namesake."""
        groups: dict[int, list[Placement]] = {}
        for placement in running:
            if placement.runner:
                placement.reached = ownership_of(placement.runner.shard).reached.number
            self._has_numbers |= placement.reached > 0
            groups.setdefault(placement.work.changefeed_id, []).append(placement)
        crews = []
        for group, members in sorted(groups.items()) if self._has_numbers else ():
            slowest = min(members, key=lambda p: p.reached)
            crews.append(pb.Crew(changefeed_id=group, set_hash=set_hash(members), slowest=slowest.dispatcher))
            crews[-1].minimum.ts = slowest.reached
        return crews
