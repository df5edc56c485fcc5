"""Loads the state of shards before their handlers start: "Warm-up" in docs/reference/protocol.md."""

import logging
import math
from collections.abc import Callable

from weir._calls import Call, Caller
from weir._lease import now
from weir._shard import Assignment
from weir.v1 import session_pb2 as pb

log = logging.getLogger("weir")

RETRY_AFTER = 1.0
# A warm-up is kept for a lease after its last order, and at least for a few of the leader's retransmissions.
MIN_KEEP = 2.0
MAX_REPORTS = 100


class WarmUp:
    """The warm-up of one shard, which a placement adopts at its start."""

    def __init__(self, start: Callable[[], Call]) -> None:
        self._start = start
        self._retry_at = math.inf
        self.call = start()
        self.move = 0
        self.ordered_at = now()
        self.reported = True

    def retry_if_failed(self, at_once: bool) -> None:
        if not self.call.done or self.call.error is None:
            return
        if self._retry_at == math.inf:
            self._retry_at = now() + RETRY_AFTER
            self.call.cancel()
            log.warning("cannot warm up for shard %r; retrying", self.call.argument.name, exc_info=self.call.error)
        if at_once or now() >= self._retry_at:
            self._retry_at = math.inf
            self.call = self._start()


class WarmUps:
    """Follows the leader's orders to warm up. The leader repeats them, so the reports need no acknowledgement."""

    def __init__(self, function: Callable[[Assignment], object], caller: Caller, lease: float) -> None:
        self._function = function
        self._caller = caller
        self._keep = max(lease, MIN_KEEP)
        self._ahead: dict[int, WarmUp] = {}

    def _begin(self, work: pb.Work) -> WarmUp:
        return WarmUp(lambda: self._caller.start(self._function, Assignment(work)))

    def on_order(self, order: pb.Order) -> None:
        if order.dispatcher not in self._ahead:
            self._ahead[order.dispatcher] = self._begin(order.work)
        warm_up = self._ahead[order.dispatcher]
        warm_up.move = order.operator
        warm_up.ordered_at = now()
        warm_up.reported = False

    def on_new_session(self) -> None:
        for warm_up in self._ahead.values():
            warm_up.ordered_at = now()  # no order could be repeated without a session

    def adopt(self, dispatcher: int, work: pb.Work) -> Call:
        """Returns the call whose result the shard's handler gets. After a failover, there has been no order for it."""
        warm_up = self._ahead.pop(dispatcher, None) or self._begin(work)
        if warm_up.move:
            warm_up.retry_if_failed(at_once=True)
        return warm_up.call

    def discard_all(self) -> None:
        while self._ahead:
            self._ahead.popitem()[1].call.cancel()

    def advance(self) -> list[pb.PlacementReport]:
        """Retries and discards warm-ups, and returns the reports that are due."""
        reports: list[pb.PlacementReport] = []
        for dispatcher, warm_up in list(self._ahead.items()):
            if now() - warm_up.ordered_at > self._keep:
                self._ahead.pop(dispatcher).call.cancel()
                continue
            warm_up.retry_if_failed(at_once=False)
            if warm_up.call.done and warm_up.call.error is None and not warm_up.reported and len(reports) < MAX_REPORTS:
                warm_up.reported = True
                placement = pb.PlacementPosition(dispatcher=dispatcher, epoch=warm_up.move)
                reports.append(pb.PlacementReport(placement=placement, what=pb.REPORT_KIND_WARM))
        return reports
