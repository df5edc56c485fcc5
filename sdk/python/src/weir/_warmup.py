"""Loads the state of shards before their handlers start: "Warm-up" in docs/reference/protocol.md."""

from collections.abc import Callable

from weir._calls import Call, Caller
from weir._errors import clip
from weir._lease import now
from weir._log import log
from weir._runner import MAX_DETAIL
from weir._shard import Assignment
from weir.v1 import session_pb2 as pb

FAILED = "WARM_UP_FAILED"
# A warm-up is kept for a lease after its last order, and at least for a few of the leader's retransmissions.
MIN_KEEP = 2.0
MAX_REPORTS = 100


class WarmUp:
    """The warm-up of one shard, which a placement adopts at its start."""

    def __init__(self, call: Call) -> None:
        self._failure_logged = False
        self.call = call
        self.move = 0
        self.ordered_at = now()
        self.reported = True

    def has_failed(self) -> bool:
        return self.call.done and self.call.error is not None

    def needs_retry(self, move: int) -> bool:
        """An earlier move's failure must not end a later one."""
        return self.has_failed() and move != self.move

    def report(self, dispatcher: int) -> pb.PlacementReport:
        """Returns the result of a call that is done."""
        placement = pb.PlacementPosition(dispatcher=dispatcher, epoch=self.move)
        error = self.call.error
        if error is None:
            return pb.PlacementReport(placement=placement, what=pb.REPORT_KIND_WARM)
        if not self._failure_logged:
            self._failure_logged = True
            self.call.cancel()
            log.warning("cannot warm up for shard %r", self.call.argument.name, exc_info=error)
        detail = clip(self.call.detail, MAX_DETAIL)
        return pb.PlacementReport(placement=placement, what=pb.REPORT_KIND_START_FAILED, reason=FAILED, detail=detail)


class WarmUps:
    """Follows the leader's orders to warm up. The leader repeats them, so the reports need no acknowledgement."""

    def __init__(self, function: Callable[[Assignment], object], caller: Caller, lease: float) -> None:
        self._function = function
        self._caller = caller
        self._keep = max(lease, MIN_KEEP)
        self._ahead: dict[int, WarmUp] = {}

    def _begin(self, work: pb.Work) -> WarmUp:
        return WarmUp(self._caller.start(self._function, Assignment(work)))

    def on_order(self, order: pb.Order) -> None:
        if order.dispatcher in self._ahead and self._ahead[order.dispatcher].needs_retry(order.operator):
            self._ahead.pop(order.dispatcher).call.cancel()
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
        if dispatcher in self._ahead and self._ahead[dispatcher].has_failed():
            self._ahead.pop(dispatcher).call.cancel()
        return (self._ahead.pop(dispatcher, None) or self._begin(work)).call

    def keep(self, dispatcher: int) -> None:
        """Follows an order without starting or reporting anything, as a worker does that is shutting down."""
        if warm_up := self._ahead.get(dispatcher):
            warm_up.ordered_at = now()

    def is_empty(self) -> bool:
        return not self._ahead

    def discard_unready(self) -> None:
        for dispatcher, warm_up in list(self._ahead.items()):
            warm_up.reported = True
            if not warm_up.call.done or warm_up.has_failed():
                self._ahead.pop(dispatcher).call.cancel()

    def discard_all(self) -> None:
        while self._ahead:
            self._ahead.popitem()[1].call.cancel()

    def advance(self) -> list[pb.PlacementReport]:
        """Discards the warm-ups whose orders have ceased, and returns the reports that are due."""
        reports: list[pb.PlacementReport] = []
        for dispatcher, warm_up in list(self._ahead.items()):
            if now() - warm_up.ordered_at > self._keep:
                self._ahead.pop(dispatcher).call.cancel()
                continue
            if warm_up.call.done and not warm_up.reported and len(reports) < MAX_REPORTS:
                warm_up.reported = True
                reports.append(warm_up.report(dispatcher))
        return reports
