"""The state of an ownership, which a handler shares with the worker's loop."""

import math
import os
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from weir._advance import Reached
from weir._cursors import UsedCursors
from weir._errors import NotOwner, clip
from weir._lease import Period, now
from weir._notes import Notes
from weir._open_calls import OpenCalls
from weir._permit import Permit
from weir._trace import Tracer
from weir.v1.session_pb2 import Watchers

if TYPE_CHECKING:
    from weir._sql.schedule_clock import ScheduleClock

# A heartbeat can carry the stalls of hundreds of shards.
MAX_STALL_DETAIL = 512
# This reason is sent like that of a stall, but is only a warning: the shard may be working.
ERRORS_CAUGHT = "SHARD_ERRORS_CAUGHT"
# From this age on, a transaction is worth more than a move for balance, which would roll it back.
LONG_WRITE = 4.0


class Loss(NamedTuple):
    """Why an ownership has ended."""

    reason: str
    detail: str
    newer_token: int = 0
    parks: bool = False  # the shard must not start again until a user resumes it


LAPSE = Loss("LEASE_LAPSED", "the worker's lease was not renewed in time, so it no longer owns the shard")
RETURNED = Loss("HANDLER_RETURNED", "the shard's handler has returned, so this worker no longer owns the shard")


class Stall(NamedTuple):
    """Why a shard cannot work. The leader is told of it from `shown_from` until `shown_until`."""

    since: float
    reason: str
    detail: str
    shown_from: float
    shown_until: float


@dataclass(frozen=True)
class Tenure:
    """What the shards of one incarnation have in common. The first argument of each of its callbacks is a `Shard`."""

    cluster: str
    node: str
    lease: float
    max_write: float
    progress_deadline: float | None
    wake: Callable[[], None]
    forbid_ddl: bool = False
    watchers: Watchers = field(default_factory=Watchers, compare=False)  # for the heartbeats
    resizable: bool = False
    trace: Tracer[Any] | None = None
    arrival_value: Callable[[Any], object] | None = None
    has_action: bool = False
    barrier_committed: Callable[[Any, str], object] | None = None
    stop_grace: float = 10.0
    schedule_clock: "ScheduleClock | None" = None  # only in weir.testing


class Ownership:
    """The state of one shard under one token, which its handler shares with the worker's loop.

    No method takes a lock, because a forked child would inherit it locked. Each step is atomic in the interpreter.
    """

    def __init__(
        self, tenure: Tenure, period: Period, cursors: str = "", notes: str = "",
        on_loss: Callable[[], None] = lambda: None,
    ) -> None:
        self.tenure = tenure
        self.period = period
        self.permit = Permit(period, tenure.lease) if period.limit else None
        self.cursors = UsedCursors(cursors)
        self.is_ready = False
        self.has_reported_ready = False
        self.progressed_at: float | None = None
        self.has_worked = False
        self.lag_ms: int | None = None  # as the application has measured it
        self.reached = Reached()
        self.reported_progress = 0  # counts the handler's own reports, without the commits
        self.attachments: dict[Hashable, Any] = {}  # such as a claim at a database
        self.notes = Notes(notes)
        self.calls = OpenCalls()
        self.awake_loops: set[object] = set()  # of transactions; one that sleeps is not among them
        self.open_blocks: dict[Hashable, float] = {}  # when the application's code began to run in each transaction
        self._on_loss = on_loss
        self._pid = os.getpid()
        self._losses: list[Loss] = []
        self._late: dict[Hashable, tuple[float, float]] = {}  # see set_late
        self._stalls: dict[Hashable, tuple[float, str, str, float, float]] = {}  # cheaper to build than a Stall

    def loss(self) -> Loss | None:
        """Returns None if a fenced write may start now. A refusal is kept, since the period may still be extended."""
        if os.getpid() != self._pid:
            return Loss(LAPSE.reason, "a forked process owns no shard, because it would not learn of a stop")
        if not self._losses and not (self.permit.valid() if self.permit else self.period.valid(self.tenure.max_write)):
            self.lose(self._lapse())
        return self._losses[0] if self._losses else None

    def _lapse(self) -> Loss:
        if not self.permit or self.period.deadline == -math.inf:
            return LAPSE
        if self.period.within_limit():
            return Loss(LAPSE.reason, "neither the cluster nor the store has confirmed the ownership for a whole lease")
        return Loss(LAPSE.reason, f"the worker has had no lease for its failsafe limit of {self.period.limit:g} s")

    def check(self) -> None:
        """Guards a write that the store fences, which needs no lease in failsafe mode."""
        if loss := self.loss():
            raise NotOwner(f"{loss.reason}: {loss.detail}")

    def needs_confirmation(self) -> bool:
        return self.permit is not None and self.permit.due() and not self.loss()

    def lose(self, loss: Loss) -> NotOwner:
        """Ends the ownership, and returns the exception for the first cause."""
        if not self._losses:
            if loss != RETURNED and not self.period.valid():
                self.period.refuted = True
            self._losses.append(loss)
            self._on_loss()
            self.tenure.wake()
        return NotOwner(f"{self._losses[0].reason}: {self._losses[0].detail}")

    def give_up(self, reason: str, detail: str) -> NotOwner:
        return self.lose(Loss(reason, detail))

    def note_progress(self) -> None:
        self.progressed_at = now()
        self.has_worked = True
        self._stalls.pop(RETRYING, None)
        self._stalls.pop(POLL_FAILED, None)

    def in_long_write(self) -> bool:
        return any(now() - began >= LONG_WRITE for began in self.open_blocks.copy().values())

    def set_stall(
        self, source: Hashable, reason: str, detail: str, since: float, delay: float = 0.0, until: float = math.inf,
    ) -> None:
        """Reports that the shard has not worked since a time, once that has lasted for `delay`."""
        self._stalls[source] = (since, reason, detail, since + delay, until)

    def renew_stall(
        self, source: Hashable, reason: str, detail: str, until: float = math.inf, delay: float = 0.0,
    ) -> None:
        """Reports a stall from now on. If the source's last one has not expired, this keeps its start."""
        fields = self._stalls.get(source)
        last = Stall(*fields) if fields else None
        self.set_stall(source, reason, detail, last.since if last and now() < last.shown_until else now(), delay, until)

    def clear_stall(self, source: Hashable) -> None:
        self._stalls.pop(source, None)

    def set_late(self, source: Hashable, due: float, detail: str, since: float) -> None:
        """Reports the time since `due` as a lag from `since` on, which may be in the future.

        The source judges its own lag, and shows only one that is a problem: alerts compare the figure with the
        application's limit.
        """
        self._late[source] = due, since
        self.set_stall(source, "SHARD_LAGGING", detail, since)

    def clear_late(self, source: Hashable) -> None:
        self._late.pop(source, None)
        self.clear_stall(source)

    def reported_lag_ms(self) -> int | None:
        late = [int(now() - due) * 1000 for due, since in self._late.copy().values() if since <= now()]
        return max(self.lag_ms or 0, *late) if late else self.lag_ms

    def stall(self) -> Stall | None:
        """Returns the oldest stall, which is the likely cause of the others."""
        report = self.report()
        return report if report and report.reason != ERRORS_CAUGHT else None

    def report(self) -> Stall | None:
        """Returns what the leader is told: the oldest stall, or else a warning."""
        shown = [
            (stall.reason == ERRORS_CAUGHT, source is CHECKPOINT_ACTION,
             stall._replace(detail=clip(stall.detail, MAX_STALL_DETAIL)))
            for source, fields in self._stalls.copy().items()
            if (stall := Stall._make(fields)).shown_from <= now() < stall.shown_until
        ]
        return min(shown)[-1] if shown else None


# The sources of the stalls that any progress ends.
RETRYING, POLL_FAILED = "retrying", "poll failed"
# This source holds no handler, and must not hide one that does.
CHECKPOINT_ACTION = object()
