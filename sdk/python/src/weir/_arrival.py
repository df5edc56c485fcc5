"""What one shard does at a barrier.

The action relies on every shard having stopped at the point that its value describes. An arrival cannot be taken back,
because the action may begin as soon as it has been sent. The invariant is therefore that a shard which has arrived
writes nothing until it has learned that the barrier has ended:

- Arriving closes the shard's write gate, and waits for its open transactions. That also stops its other threads.
- A shard that stops waiting, as in a move, gives up its ownership at once, and so cannot flush anything.
- A shard that starts after the action has begun is held before its handler is called.

At a checkpoint, a shard only pauses to read its value. Nothing that its action does holds the handler.
"""

import re
import secrets
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import NamedTuple

from weir._barriers import KEPT_NAMES, Barriers, KnownBarrier, Pair
from weir._errors import BarrierCanceled, WeirError
from weir._gate import WriteGate, Writer
from weir._lease import now
from weir._ownership import Ownership
from weir._steps import Signal, Steps, resolved
from weir._stopping import Stopping
from weir.v1.session_pb2 import REPORT_ANSWER_CANCELED, REPORT_ANSWER_UNWRITTEN, BarrierOrder

MAX_NAME = 128
MAX_SERVER_RUNS = 256
# For how long a shard may be unable to open a barrier before that is a stall.
BLOCKED_AFTER = 10.0
# This reason is never reported. The shard was being stopped anyway.
LEFT_BARRIER = "SHARD_STOPPING"
BY_HANDLER, BY_POLLS = "handler", "polls"

# Set in `on_barrier` and `arrival_value`, for which the barrier waits, and which therefore must not wait for it.
at_barrier = ContextVar("weir_at_barrier", default=False)
# Set in `on_checkpoint`, whose transactions are neither the progress nor the failures of the handler.
in_checkpoint: ContextVar["Barrier | None"] = ContextVar("weir_checkpoint", default=None)


class Arrival(NamedTuple):
    """The value with which a shard has arrived at a barrier. `shard_count` is the shard's `count`."""

    shard: str
    shard_count: int
    value: str


@dataclass(frozen=True)
class Barrier:
    """A point at which all shards of a group have stopped, or for a checkpoint, which each has passed.

    See `Config.on_barrier` and `Config.on_checkpoint`.
    """

    name: str
    arrivals: tuple[Arrival, ...]
    """One for each shard. They are the same in every attempt of the action, even if shards have moved or split."""
    token: int = field(default=0, kw_only=True, compare=False)
    """Fences the action in any store: write only if the store has no higher token.

    Each shard that takes the action over gets a higher one, as does each later barrier, also after a restore of the
    cluster. When the same shard calls the action again after an error, the token is unchanged, so the store must accept
    an equal one. It does not fit a float, and is 0 outside an action and below feature level 9.
    """
    sequence: int = field(default=0, kw_only=True)
    """The barrier's number in its group, which is the same in every attempt. It can have gaps.

    It goes back when the cluster is restored or the group is created again, so only the token can fence.
    """
    watermark: int = field(default=0, kw_only=True, compare=False)
    """The group's watermark when the action first began, or at the opening of a checkpoint, whose values cover it.

    It is 0 outside an action and below feature level 9.
    """
    _attempt: int = field(default_factory=lambda: secrets.randbits(63), init=False, repr=False, compare=False)
    _record: "Record" = field(default_factory=lambda: Record(0), repr=False, compare=False)


@dataclass
class Record:
    """What `once` needs to know of a barrier, and what it has found out."""

    instance: int
    """Tells the barrier from others of its name."""
    has_namesake: bool = False
    """The action was skipped, because one of those others has committed it."""
    owners: frozenset[int] = frozenset()
    """The tokens of the group's placements, at a time when the cluster had issued none after `newest_token`."""
    newest_token: int = 0
    is_checkpoint: bool = False
    is_of_interval: bool = False
    """The interval's checkpoints share one record, and their instances rise."""
    server_runs: tuple[tuple[int, str], ...] = ()
    """The token of each arrival, and the runs of the database servers in which that owner has worked."""
    store_restarted: bool = False
    """The action has refused to commit, so the barrier is canceled, whatever the function does with the exception."""

    def has_ended(self, token: int) -> bool:
        """Reports whether a token of one of the group's shards belongs to a former owner."""
        return token <= self.newest_token and token not in self.owners


def check_name(name: str) -> None:
    is_printable = not re.search("[\x00-\x1f\x7f-\x9f\ufeff\ud800-\udfff]", name)
    if not (is_printable and 0 < len(name.encode()) <= MAX_NAME and name.strip(" ") == name):
        raise ValueError(f"{name[:130]!r} is not the name of a barrier: use 1 to {MAX_NAME} bytes of printable UTF-8, "
                         "without a space at either end")


def checked_value(value: object, limit: int) -> str:
    if not isinstance(value, str):
        raise TypeError(f"a shard arrives with a str, not with {type(value).__name__}")
    if len(value.encode()) > limit:
        raise ValueError(f"a shard cannot arrive with this value of {len(value.encode())} bytes; use at most "
                         f"{limit} bytes of UTF-8, such as an offset or the name of a file that has the rest")
    return value


def unrecorded_write() -> WeirError:
    return WeirError("BARRIER_ACTION_UNRECORDED", "the action of a barrier can run more than once, and so could this "
                     "transaction; write with once, and read with read_only=True")


class Participant:
    """A shard's part in barriers. Any thread may use it."""

    def __init__(self, ownership: Ownership, stopping: Stopping) -> None:
        self.signal = Signal()
        self.gate = WriteGate(self.signal.notify)
        self.barriers = Barriers(False, lambda: None)  # until `join`
        self.pair: Pair = (0, 0)
        self.waits_at: KnownBarrier | None = None  # at which it has arrived
        self.action: Barrier | None = None  # of the attempt that is running
        self.checkpoint_action: Barrier | None = None  # the same for a checkpoint, for which the shard does not wait
        self._handed_over: KnownBarrier | None = None  # the latest checkpoint at which it has arrived
        # The checkpoints that `requested` has named, and at which the shard has yet to arrive. Only that tells a
        # checkpoint from a marker of the same name.
        self._received: tuple[str, ...] = ()
        self.server_runs: set[str] = set()  # at which it has claimed; see _sql/server_run.py
        self.is_waiting = False  # for others, which suspends the progress deadline
        self._waited: tuple[float | None, float] = (None, 0.0)  # the time of a progress, and the waits since
        self._held_at: KnownBarrier | None = None
        self._ownership = ownership
        self._stopping = stopping
        self._turn = threading.Lock()  # held during an arrival
        self._deciders: dict[None, str] = {}  # has one entry, which `setdefault` sets atomically

    def join(self, barriers: Barriers, pair: Pair, notice: BarrierOrder) -> None:
        self.barriers = barriers
        self.pair = pair
        self._held_at = barriers.join(pair, notice, self.signal.notify)

    def hold(self) -> bool:
        """Keeps a shard that has started during an action from working. Only the worker's loop calls it."""
        known = self._held_at
        if known is None:
            return False
        if not known.is_open and not self.action:
            self._held_at = self.waits_at = None
            self.gate.open()
            return False
        if not self.waits_at:
            self.gate.close()
            self.waits_at = known
            self.barriers.arrive(known, self.pair, "")
        return True

    def waited_since(self, progressed_at: float | None) -> float:
        """Returns the length of the waits that have ended after the latest progress."""
        since, seconds = self._waited
        return seconds if since == progressed_at else 0.0

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        """The end of a wait is no progress, or regular barriers would keep a stuck handler alive."""
        began = now()
        self.is_waiting = True
        try:
            yield
        finally:
            last = self._ownership.progressed_at
            self._waited = (last, self.waited_since(last) + now() - max(began, last or began))
            self.is_waiting = False

    def decide_by(self, party: str) -> None:
        """Declares who decides when the shard arrives at a requested barrier."""
        if self._deciders.setdefault(None, party) != party:
            raise RuntimeError("the handler asks for requested barriers, and also calls poll or consume, which arrive "
                               "by themselves; pass arrive=False to those, so that only the handler decides")

    def is_asked_by(self, known: KnownBarrier) -> bool:
        """Reports whether the shard should arrive at its next clean point."""
        return known.asks(self.pair) and self._handed_over is not known

    def requested(self) -> str | None:
        self.decide_by(BY_HANDLER)
        known = self.barriers.newest
        if not self.is_asked_by(known) or self.waits_at is known:
            return None
        if known.is_checkpoint and known.name not in self._received:
            self._received = (*self._received[-KEPT_NAMES:], known.name)
        return known.name

    def await_request(self, until: float) -> Steps[str | None]:
        while not self._stopping.is_set() and not self._ownership.loss():
            if (name := self.requested()) or now() >= until:
                return name
            yield None
        return None

    def await_gate(self) -> Steps[Writer]:
        while not (writer := self.gate.enter()):
            if at_barrier.get():
                raise unrecorded_write()
            self._ownership.check()
            yield None
        return writer

    def arrive(
        self, name: str, value_of: Callable[[], object], is_committed: Callable[[], object] | None,
    ) -> Steps[None]:
        """A requested barrier of another name would wait for this shard for ever, so it arrives there first."""
        check_name(name)
        if not callable(value_of):
            raise TypeError("the value of arrive is a function, which is called once the shard's transactions have "
                            "ended; pass one that reads the value then, such as lambda: str(self.offset)")
        if not self.barriers.is_granted:
            raise WeirError("BARRIER_UNSUPPORTED", "this worker takes no part in barriers; upgrade the servers, run "
                            "weir cluster upgrade, and restart the worker")
        yield from self._take_turn()
        with self._ending_turn():
            if name in self._received:
                return (yield from self._arrive_at_checkpoint(name, value_of))
            is_in_stream = name not in self.barriers.requested
            if not is_in_stream:
                is_committed = None
            elif self._ownership.tenure.has_action and not is_committed:
                raise WeirError(
                    "BARRIER_UNSUPPORTED", f"the shard has found barrier {name!r} in its stream, and only the store "
                    "can say whether its action has committed; set Config.barrier_committed, as to db.committed with "
                    "the database of once",
                )
            while True:
                known = self.barriers.newest
                if known.is_open and known.name == name and not known.is_checkpoint:
                    return (yield from self._stop_at(known, value_of))
                if self.is_asked_by(known):
                    if is_in_stream:  # the report of this arrival asks for the next turn
                        known.delayed = name
                    with suppress(BarrierCanceled):
                        yield from self._stop_at(known, value_of)
                elif (yield from self._seek(name, known, is_committed)):
                    return None

    def _arrive_at_checkpoint(self, name: str, value_of: Callable[[], object]) -> Steps[None]:
        """Does nothing if the checkpoint has ended, since nobody needs the value then."""
        known = self.barriers.newest
        if known.is_checkpoint and known.name == name:
            yield from self._hand_over(known, value_of)
        self._received = tuple(other for other in self._received if other != name)

    def arrive_if_asked(self, value_of: Callable[[], object]) -> Steps[None]:
        """Arrives at the requested barrier, if there is one, and returns when the shard may continue."""
        yield from self._take_turn()
        with self._ending_turn(), suppress(BarrierCanceled):
            if self.is_asked_by(known := self.barriers.newest):
                yield from self._stop_at(known, value_of)

    def _take_turn(self) -> Steps[None]:
        if at_barrier.get():
            raise RuntimeError("the action of a barrier cannot arrive at a barrier")
        if self.gate.has_caller():
            raise RuntimeError("a shard cannot arrive inside one of its transactions; end the block first")
        self._check()
        while not self._turn.acquire(blocking=False):
            yield None
            self._check()

    @contextmanager
    def _ending_turn(self) -> Iterator[None]:
        try:
            yield
        finally:
            self._turn.release()
            self.signal.notify()

    def _check(self) -> None:
        self._ownership.check()
        if self._stopping.is_set():
            raise WeirError("SHARD_STOPPING", "the shard is being stopped; leave the barrier to its next owner")

    def _seek(self, name: str, known: KnownBarrier, is_committed: Callable[[], object] | None) -> Steps[bool]:
        """Returns False when `known` asks the shard or has a successor, or True if the named barrier has completed.

        The cluster forgets old names, and does not notice that a store has lost a commit. So the store is asked first.
        Its response stays true during the wait, because the action cannot run without this shard.
        """
        if is_committed and (yield from resolved(is_committed())):
            return True
        search = self.barriers.seek(name, self.pair, is_uncommitted=is_committed is not None)
        detail = (f"the shard has found barrier {name!r} and cannot open it: another barrier is open, a shard is "
                  "parked, or a worker does not support barriers")
        self._ownership.set_stall(self, "BARRIER_BLOCKED", detail, now(), BLOCKED_AFTER)
        try:
            with self._waiting():
                while self.barriers.newest is known and not self.is_asked_by(known) and not search.answer:
                    self._check()
                    yield None
        finally:
            self._ownership.clear_stall(self)
            self.barriers.end_search(search, self.pair)
        if search.answer == REPORT_ANSWER_CANCELED:
            raise BarrierCanceled.of(name)
        if search.answer == REPORT_ANSWER_UNWRITTEN:  # a handler that tried again would get the same answer
            raise self._ownership.give_up(
                "HANDLER_FAILED", f"the shard has found barrier {name!r} again, and this worker lacks the group's "
                "action, so it cannot ask the store whether that has committed; the shard needs a worker that has the "
                "action",
            )
        return bool(search.answer)

    def _hand_over(self, known: KnownBarrier, value_of: Callable[[], object]) -> Steps[None]:
        """Arrives at a checkpoint. A cancellation is no error, because the shard continues either way."""
        if not self.is_asked_by(known):
            return
        self.gate.close()
        try:
            value = yield from self._read_value(known, value_of)
            self._handed_over = known
            self.barriers.arrive(known, self.pair, value, "".join(self.server_runs.copy()))
        finally:
            self.gate.open()

    def _stop_at(self, known: KnownBarrier, value_of: Callable[[], object]) -> Steps[None]:
        if known.is_checkpoint:
            return (yield from self._hand_over(known, value_of))
        self.gate.close()
        try:
            value = yield from self._read_value(known, value_of)
        except BaseException:
            self.gate.open()
            raise
        self.waits_at = known
        try:
            self.barriers.arrive(known, self.pair, value, "".join(self.server_runs.copy()))
            with self._waiting():
                while (known.is_open or self.action) and not self._stopping.is_set() and not self._ownership.loss():
                    yield None
        finally:
            if known.is_open or self.action:
                self._leave(known)
            else:
                self.waits_at = None
                self.gate.open()
        self._ownership.check()
        if known.canceled:
            raise BarrierCanceled.of(known.name)

    def _read_value(self, known: KnownBarrier, value_of: Callable[[], object]) -> Steps[str]:
        while self.gate.writers and known.is_open:  # a transaction may wait for a shard that the barrier has stopped
            self._check()
            yield None
        if not known.is_open:
            return ""
        if self.gate.unsettled:
            detail = "the shard cannot arrive at a barrier, because one of its transactions may still commit"
            raise self._ownership.give_up("HANDLER_FAILED", detail)
        previous = at_barrier.set(True)
        try:
            value = checked_value((yield from resolved(value_of())), self.barriers.max_value)
        finally:
            at_barrier.reset(previous)
        if len(self.server_runs) > MAX_SERVER_RUNS:
            raise WeirError("BARRIER_UNSUPPORTED", f"the shard has used more than {MAX_SERVER_RUNS} databases; give "
                            "the group more shards")
        self._check()
        return value

    def _leave(self, known: KnownBarrier) -> None:
        if self._stopping.is_set():
            self._ownership.give_up(LEFT_BARRIER, "the shard was stopped at a barrier, so it must write nothing more")
        else:
            self._ownership.give_up("HANDLER_FAILED", f"the handler has stopped waiting at barrier {known.name!r}, "
                                    "and could have written during its action")
