"""An incarnation's exchange with the leader: "Barriers of a group" in docs/reference/protocol.md.

A worker can have thousands of shards, and each message with news costs a log entry. Arrivals are therefore collected,
and sent together when the last shard has arrived. If some are late, the others are sent after a while, so that the
status names the right ones. A worker that waits keeps reporting, because the order with the result is sent only once.
"""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from weir._lease import now
from weir.v1 import session_pb2 as pb

Pair = tuple[int, int]

# How long arrivals wait for those of the worker's other shards. It is also the time between retransmissions.
GATHER_FOR = 1.0
# For a shard that the cluster does not know to be running yet.
RETRY_SOON = 0.1
MAX_ARRIVALS = 2000
MAX_ARRIVAL_BYTES = 256 * MAX_ARRIVALS
# Leaves room for the other reports in the 16 that a message may have.
MAX_FINDS = 8
# As many as the cluster remembers.
KEPT_NAMES = 256


class KnownBarrier:
    """One barrier, as far as the incarnation knows it. Only `Barriers` changes it."""

    def __init__(self, notice: pb.BarrierOrder) -> None:
        self.key = notice.key
        self.name: str = notice.name
        self.is_open = bool(notice.name)
        self.is_checkpoint: bool = notice.checkpoint
        self.canceled = False
        self.is_in_stream = notice.action == pb.BARRIER_ACTION_FIND
        self.is_requested = notice.action == pb.BARRIER_ACTION_ARRIVE
        # The only shards that are asked, while some are late. It is empty if all are.
        self.late = frozenset(pair.dispatcher for pair in notice.pairs if self.is_requested)
        self.values: dict[Pair, str] = {}  # of the shards that have arrived
        self.server_runs: dict[Pair, str] = {}  # of the same shards
        self.uncounted: set[Pair] = set()  # those whose arrival the leader has not confirmed
        self.report_at = 0.0
        self.delayed = ""  # a barrier in the stream, from which a shard has come to this one
        self.write: pb.BarrierOrder | None = None  # the latest permission to run the action
        self.written: pb.BarrierReport | None = None

    def asks(self, pair: Pair) -> bool:
        """Reports whether a shard should arrive at its next clean point."""
        late = self.late
        return self.is_requested and self.is_open and (not late or pair[0] in late)

    def report(self) -> pb.BarrierReport:
        """Returns the action's outcome, or else the new arrivals. Without any, it repeats one to get a response."""
        if self.written:
            return self.written
        report, size = pb.BarrierReport(key=self.key, what=pb.BARRIER_SAID_WAITING, name=self.delayed), 0
        for pair in list(self.uncounted)[:MAX_ARRIVALS] or [next(iter(self.values))]:
            report.pairs.append(_message(pair))
            report.values.append(self.values[pair])
            report.server_runs.append(self.server_runs[pair])
            size += len(self.server_runs[pair])
            if (size := size + len(self.values[pair].encode())) >= MAX_ARRIVAL_BYTES:
                break
        return report

    def has_nothing_to_report(self) -> bool:
        return not self.values and not self.written


@dataclass
class Search:
    """A request to open a barrier that shards have found in their streams."""

    name: str
    is_uncommitted: bool
    """The store lacks the commit of the barrier's action."""
    finders: set[Pair] = field(default_factory=set)
    report_at: float = 0.0
    answer: int = 0
    """The answer that has ended it."""

    def report(self, newest: KnownBarrier) -> pb.BarrierReport:
        return pb.BarrierReport(
            what=pb.BARRIER_SAID_FOUND, name=self.name, pairs=[_message(min(self.finders))],
            key=newest.key if self.is_uncommitted else None,
        )


def _message(pair: Pair) -> pb.Pair:
    return pb.Pair(dispatcher=pair[0], epoch=pair[1])


def _is_full(report: pb.BarrierReport) -> bool:
    """Reports whether further arrivals may have been left for the next message."""
    return len(report.pairs) == MAX_ARRIVALS or sum(len(v.encode()) for v in report.values) >= MAX_ARRIVAL_BYTES


def pair_of(message: pb.Pair) -> Pair:
    return message.dispatcher, message.epoch


class Barriers:
    """Any thread may use it. A forked child fails the ownership's check first, and so never takes the lock."""

    def __init__(self, is_granted: bool, wake: Callable[[], None], has_checkpoints: bool = False) -> None:
        self.is_granted = is_granted
        self.max_value = 4096 if has_checkpoints else 256  # in bytes
        self.newest = KnownBarrier(pb.BarrierOrder())
        # The latest barriers that are neither checkpoints nor from a stream. A handler may arrive after one has ended.
        self.requested: tuple[str, ...] = ()
        self._wake = wake
        self._lock = threading.Lock()
        self._awaited: set[KnownBarrier] = set()
        self._searches: dict[str, Search] = {}
        self._shards: dict[Pair, Callable[[], None]] = {}  # each wakes the waits of its shard
        # One message is in flight at a time.
        self._seq = 0
        self._in_flight: list[tuple[KnownBarrier | Search, pb.BarrierReport]] = []
        self._sent_at = 0.0

    def join(self, pair: Pair, notice: pb.BarrierOrder, notify: Callable[[], None]) -> KnownBarrier | None:
        """Is called for each new placement. Returns the barrier at which the shard must be held, if any."""
        with self._lock:
            self._shards[pair] = notify
            known = self._learn(notice) if notice.action else None
        return known if notice.action == pb.BARRIER_ACTION_HOLD else None

    def leave(self, pair: Pair) -> None:
        with self._lock:
            self._shards.pop(pair)()
            for known in self._awaited.copy():
                known.values.pop(pair, None)
                known.uncounted.discard(pair)
                if known.has_nothing_to_report():
                    self._awaited.remove(known)
                self._hurry(known)

    def obey(self, order: pb.BarrierOrder) -> None:
        with self._lock:
            known = self._learn(order)
            if known is None:
                return
            if order.action in (pb.BARRIER_ACTION_PASS, pb.BARRIER_ACTION_CANCEL):
                self._end(known, canceled=order.action == pb.BARRIER_ACTION_CANCEL)
            elif order.action == pb.BARRIER_ACTION_WRITE and len(order.pairs) == 1:
                if not known.write or order.permission > known.write.permission:
                    known.write = order

    def _learn(self, notice: pb.BarrierOrder) -> KnownBarrier | None:
        """Returns None if a later barrier is known."""
        old = self.newest
        newest, named = ((key.changefeed_id, key.at.ts) for key in (old.key, notice.key))
        if named == newest and old.late and notice.action == pb.BARRIER_ACTION_ARRIVE and not notice.pairs:
            old.late = frozenset()
            self._notify_all()
        if named <= newest:
            return old if named == newest else None
        known = KnownBarrier(notice)
        if known.is_requested and not notice.checkpoint:  # first, because the shards read both without the lock
            self.requested = (*self.requested[-KEPT_NAMES:], notice.name)
        self.newest = known
        old.report_at = 0.0  # it has ended, and the response will say how
        self._notify_all()
        return self.newest

    def _end(self, known: KnownBarrier, canceled: bool) -> None:
        if known.is_open:
            known.canceled = canceled  # first, because the shards read both without the lock
            known.is_open = False
            self._awaited.discard(known)
            for search in self._searches.values():  # this is their turn, before the interval's next checkpoint
                search.report_at = 0.0
            self._notify_all()

    def _notify_all(self) -> None:
        for notify in self._shards.values():
            notify()

    def arrive(self, known: KnownBarrier, pair: Pair, value: str, server_runs: str = "") -> None:
        with self._lock:
            if not known.is_open or pair not in self._shards:
                return
            if not known.values:
                known.report_at = now() + GATHER_FOR
            known.values[pair], known.server_runs[pair] = value, server_runs
            known.uncounted.add(pair)
            self._awaited.add(known)
            self._hurry(known)

    def _hurry(self, known: KnownBarrier) -> None:
        """Makes the report due if there is nothing to wait for."""
        is_complete = known.late or len(known.values) >= len(self._shards)
        if (known.uncounted and is_complete) or known is not self.newest:
            known.report_at = 0.0
            self._wake()

    def report_written(
        self, known: KnownBarrier, order: pb.BarrierOrder, has_namesake: bool, store_restarted: bool = False,
    ) -> None:
        what = pb.BARRIER_SAID_WRITTEN
        if store_restarted:
            what = pb.BARRIER_SAID_STORE_RESTARTED
        elif has_namesake:  # a cluster below feature level 9 issues no token, and knows only the second encoding
            what = pb.BARRIER_SAID_ALREADY_COMMITTED if order.token else pb.BARRIER_SAID_NOT_BEGUN
        with self._lock:
            known.written = pb.BarrierReport(
                key=known.key, what=what, pairs=order.pairs, permission=order.permission,
            )
            known.report_at = 0.0
            if known.is_open:  # no shard of this worker may have arrived at a checkpoint
                self._awaited.add(known)

    def seek(self, name: str, pair: Pair, is_uncommitted: bool) -> Search:
        """Asks the leader to open a barrier, until `end_search`."""
        with self._lock:
            search = self._searches.setdefault(name, Search(name, is_uncommitted))
            search.finders.add(pair)
        self._wake()
        return search

    def end_search(self, search: Search, pair: Pair) -> None:
        with self._lock:
            search.finders.discard(pair)
            if not search.finders and self._searches.get(search.name) is search:
                del self._searches[search.name]

    def on_new_session(self) -> None:
        with self._lock:
            self._in_flight = []
            for subject in self._subjects():
                subject.report_at = 0.0

    def _subjects(self) -> list[KnownBarrier | Search]:
        return [*self._awaited, *self._searches.values()]

    def due(self) -> pb.BarrierReports | None:
        """Returns the next message, if any."""
        with self._lock:
            if self._in_flight and now() < self._sent_at + GATHER_FOR:
                return None
            self._in_flight = []
            for subject in self._subjects():
                has_room = isinstance(subject, KnownBarrier) or len(self._in_flight) < MAX_FINDS
                if subject.report_at <= now() and has_room:
                    subject.report_at = now() + GATHER_FOR
                    report = subject.report() if isinstance(subject, KnownBarrier) else subject.report(self.newest)
                    self._in_flight.append((subject, report))
            if not self._in_flight:
                return None
            self._seq += 1
            self._sent_at = now()
            return pb.BarrierReports(seq=self._seq, reports=[report for _, report in self._in_flight])

    def on_answer(self, response: pb.BarrierAnswer) -> None:
        with self._lock:
            if response.seq != self._seq:
                return
            answers = iter(response.answers)
            for subject, report in self._in_flight:
                for pair, answer in zip(report.pairs, answers):
                    if isinstance(subject, KnownBarrier):
                        self._answer_known(subject, report, pair_of(pair), answer)
                    else:
                        self._answer_search(subject, answer)
                if _is_full(report):
                    subject.report_at = 0.0
            self._in_flight = []

    def _answer_search(self, search: Search, answer: int) -> None:
        is_final = answer in (pb.REPORT_ANSWER_PASS, pb.REPORT_ANSWER_CANCELED, pb.REPORT_ANSWER_UNWRITTEN)
        if is_final and self._searches.get(search.name) is search:
            search.answer = answer
            del self._searches[search.name]
            self._notify_all()

    def _answer_known(self, known: KnownBarrier, report: pb.BarrierReport, pair: Pair, answer: int) -> None:
        if answer in (pb.REPORT_ANSWER_PASS, pb.REPORT_ANSWER_CANCELED, pb.REPORT_ANSWER_FORGET):
            self._end(known, canceled=answer != pb.REPORT_ANSWER_PASS)
        elif report.what != pb.BARRIER_SAID_WAITING:
            if answer != pb.REPORT_ANSWER_COUNTED and known.written is report:  # another placement runs the action
                known.written = None
            if known.has_nothing_to_report():
                self._awaited.discard(known)
        elif answer == pb.REPORT_ANSWER_RETRY:
            known.report_at = min(known.report_at, now() + RETRY_SOON)
        else:  # a stale placement is stopped, and repeating its arrival would not help
            known.uncounted.discard(pair)
