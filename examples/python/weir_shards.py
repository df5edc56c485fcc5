"""The shards of one incarnation and their handlers: "Orders" in docs/reference/protocol.md."""

import logging
import math
import os
import threading
from collections.abc import Callable
from dataclasses import dataclass

from weir.v1 import session_pb2 as pb
from weir_lease import Period, now

log = logging.getLogger("weir")

MASK = 2**64 - 1
MAX_PROGRESS_ENTRIES = 256


class LeaseLapsed(Exception):
    """Raised by Shard.check. Another worker may own the shard by now."""


class Fenced(Exception):
    """A handler raises this when its store rejects the shard's token."""


class Fatal(Exception):
    """A handler raises this to park its shard until `weir group resume`."""


class Shard:
    """A handler's view of the shard that it owns. `token` is higher than that of every earlier owner."""

    def __init__(self, name: str, token: int, period: Period) -> None:
        self.name = name
        self.token = token
        # The handler must return soon after this is set. The next owner starts only then.
        self.stopping = threading.Event()
        # The handler adds the work that it has done, in any unit. Weir balances shards by its rate.
        self.load = 0
        self._period = period

    def owned(self, margin: float = 0.0) -> bool:
        """Reports whether the lease is valid, and will be for `margin` more seconds."""
        return self._period.valid(margin)

    def check(self, margin: float = 0.0) -> None:
        """Call this before every write. If the store checks no tokens, pass the longest time that a write takes."""
        if not self.owned(margin):
            raise LeaseLapsed(f"the lease for shard {self.name!r} has lapsed")


Handler = Callable[[Shard], None]


@dataclass
class Placement:
    """A tracked pair. The handler's thread sets `error` and `returned`; the worker's loop owns the other fields."""

    dispatcher: int
    epoch: int
    name: str
    shard: Shard | None = None  # set while the handler runs
    error: BaseException | None = None
    returned: bool = False
    stop_reason: str | None = None
    stopping_since: float = math.inf
    ended: bool = False
    report: pb.PlacementReport | None = None  # not yet acknowledged
    report_due: float = 0.0
    in_running_set: bool = False
    load_sent: int | None = None
    load_sent_at: float = 0.0

    def stop(self, reason: str) -> None:
        if self.stop_reason is None:
            self.stop_reason = reason
            self.stopping_since = now()
        if self.shard:
            self.shard.stopping.set()

    def set_report(self, report: pb.PlacementReport) -> None:
        report.placement.dispatcher = self.dispatcher
        report.placement.epoch = self.epoch
        self.report = report
        self.report_due = 0.0
        self.ended = report.what != pb.REPORT_KIND_RUNNING

    def final_report(self) -> pb.PlacementReport:
        report = pb.PlacementReport(what=pb.REPORT_KIND_STOPPED, fatal=isinstance(self.error, Fatal))
        if self.stop_reason is not None and not report.fatal:
            report.reason = self.stop_reason
        elif isinstance(self.error, LeaseLapsed):
            report.reason = "LEASE_LAPSED"
        else:
            report.reason = "FENCED" if isinstance(self.error, Fenced) else "HANDLER_FAILED"
            report.detail = repr(self.error)[:1000] if self.error else "the handler returned without being stopped"
            log.warning("shard %r failed: %s", self.name, report.detail, exc_info=self.error)
        return report


def pair_hash(dispatcher: int, epoch: int) -> int:
    def fold(a: int, b: int) -> int:
        return (a * b >> 64) ^ (a * b & MASK)

    x = fold(dispatcher ^ 0x6A09E667F3BCC909, 0xBB67AE8584CAA73B)
    return fold(x ^ epoch, 0x3C6EF372FE94F82B) ^ fold((epoch + 0xA54FF53A5F1D36F1) & MASK, x | 1)


class Placements:
    """Turns orders into handler threads, and their results into reports. `wake` is called when a handler returns."""

    def __init__(self, handler: Handler, stop_grace: float, wake: Callable[[], None]) -> None:
        self._handler = handler
        self._stop_grace = stop_grace
        self._wake = wake
        self._tracked: dict[tuple[int, int], Placement] = {}
        self._min_term = 0
        self._min_index = 0
        self._applied = (0, 0)

    def on_orders(self, orders: pb.Orders) -> None:
        if orders.term < self._min_term or orders.index < self._min_index:
            return
        self._min_term = orders.term
        self._min_index = orders.index
        for order in orders.orders:
            pair = (order.dispatcher, order.epoch)
            placement = self._tracked.setdefault(pair, Placement(*pair, order.work.shard))
            if order.kind == pb.ORDER_KIND_STOP:
                placement.stop("")
        if not orders.more:
            self._applied = (orders.term, orders.index)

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
                del self._tracked[pair]
                self._min_term = max(self._min_term, ack.term)
                self._min_index = max(self._min_index, ack.index)

    def on_new_session(self) -> None:
        for placement in self._tracked.values():
            placement.report_due = 0.0
            placement.load_sent = None

    def stop_all(self, reason: str) -> None:
        for placement in self._tracked.values():
            placement.stop(reason)

    def all_ended(self) -> bool:
        return all(placement.ended for placement in self._tracked.values())

    def advance(self, period: Period) -> None:
        """Starts the placements that may start, and ends those whose handlers have returned."""
        for placement in self._tracked.values():
            if placement.ended:
                continue
            if placement.shard:
                self._supervise(placement, placement.shard)
            elif placement.stop_reason is not None:
                placement.set_report(placement.final_report())
            elif period.valid():
                self._start(placement, period)

    def _start(self, placement: Placement, period: Period) -> None:
        if any(other.shard and other.name == placement.name for other in self._tracked.values()):
            placement.set_report(pb.PlacementReport(what=pb.REPORT_KIND_START_FAILED, reason="CLOSING"))
            return
        shard = Shard(placement.name, placement.epoch, period)
        threading.Thread(target=self._handle, args=(placement, shard), daemon=True).start()
        placement.shard = shard
        placement.set_report(pb.PlacementReport(what=pb.REPORT_KIND_RUNNING))

    def _handle(self, placement: Placement, shard: Shard) -> None:
        try:
            self._handler(shard)
        except BaseException as error:  # includes sys.exit(), which would end the thread unnoticed
            placement.error = error
        placement.returned = True
        self._wake()

    def _supervise(self, placement: Placement, shard: Shard) -> None:
        if not shard.owned():
            placement.stop("LEASE_LAPSED")
        if placement.returned:
            placement.shard = None
            placement.set_report(placement.final_report())
        elif now() - placement.stopping_since > self._stop_grace:
            # Python cannot kill a thread, and the shard must not be reported as stopped while the thread can write.
            log.critical("the handler of shard %r has not returned within %g s; exiting", shard.name, self._stop_grace)
            os._exit(1)

    def due_reports(self) -> list[pb.PlacementReport]:
        reports = []
        for placement in self._tracked.values():
            if placement.report and placement.report_due <= now():
                placement.report_due = now() + 0.5
                reports.append(placement.report)
        return reports

    def pairs(self) -> pb.PairList:
        return pb.PairList(pairs=[pb.Pair(dispatcher=dispatcher, epoch=epoch) for dispatcher, epoch in self._tracked])

    def describe(self, heartbeat: pb.Heartbeat) -> None:
        """Adds the applied orders, the running set and the load to a heartbeat."""
        running = [placement for placement in self._tracked.values() if placement.in_running_set]
        heartbeat.orders_term, heartbeat.orders_index = self._applied
        heartbeat.dispatchers = len(running)
        heartbeat.set_hash = sum(pair_hash(p.dispatcher, p.epoch) for p in running) & MASK
        for p in sorted(running, key=lambda p: p.load_sent_at):
            if p.shard and p.shard.load != p.load_sent and len(heartbeat.progress) < MAX_PROGRESS_ENTRIES:
                p.load_sent = p.shard.load
                p.load_sent_at = now()
                heartbeat.progress.add(dispatcher=p.dispatcher, epoch=p.epoch, rows=p.load_sent)
