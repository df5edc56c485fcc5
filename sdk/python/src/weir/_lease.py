"""The worker's side of the lease: "Heartbeats and the lease" in docs/reference/protocol.md."""

import math
import time
from collections.abc import Callable
from functools import partial

from weir.v1.session_pb2 import Ack

# CLOCK_BOOTTIME keeps running while the machine is suspended. Only Linux has it.
CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
CLOCK_CLASS = 2
# The most by which one clock of that class may outrun another.
DRIFT = 1.25

now: Callable[[], float] = partial(time.clock_gettime, CLOCK)


class IncarnationEnded(Exception):
    """The worker must stop all its shards and register again."""


class Period:
    """An unbroken time during which the lease is valid. Any thread may call its methods.

    With a failsafe limit, a renewal continues the period even after a lapse: the incarnation has then never expired, so
    its shards have had no other owner.
    """

    def __init__(self, limit: float = 0.0) -> None:
        self.deadline = -math.inf
        self.limit = limit
        # Whether a shard was lost during this lapse. That suggests a worker that is cut off, rather than an outage.
        self.refuted = False

    def within_limit(self) -> bool:
        return self.limit > 0 and now() < self.deadline + self.limit

    def in_failsafe(self) -> bool:
        return not self.valid() and self.within_limit()

    def valid(self, margin: float = 0.0) -> bool:
        return now() + margin < self.deadline

    def remaining(self) -> float:
        return max(self.deadline - now(), 0.0)


class Lease:
    """The lease of one incarnation.

    A shard belongs to the period in which it started. An ack after a lapse begins a new period, so it cannot revive
    the shards of the old one, except in failsafe mode.
    """

    def __init__(self, seconds: float, failsafe_limit: float) -> None:
        self.seconds = seconds
        self.period = Period(failsafe_limit)
        self.newest_ack = 0
        self._seq = 0
        self._term = 0
        self._sent_at: dict[int, float] = {}

    def next_heartbeat(self) -> int:
        """Records the time of a heartbeat that is about to be built, and returns its sequence number."""
        self._seq += 1
        self._sent_at[self._seq] = now()
        self._forget(lambda seq, at: seq != self.newest_ack and now() - at > self.seconds)
        return self._seq

    def _forget(self, useless: Callable[[int, float], bool]) -> None:
        self._sent_at = {seq: at for seq, at in self._sent_at.items() if not useless(seq, at)}

    def saw_term(self, term: int) -> None:
        self._term = max(self._term, term)

    def renew(self, ack: Ack) -> bool:
        """Extends the lease. Returns False for an ack that must be ignored, or that is too late to extend anything."""
        if ack.term < self._term or ack.seq <= self.newest_ack or ack.seq not in self._sent_at:
            return False
        if self.newest_ack and ack.elapsed_ns / 1e9 > (now() - self._sent_at[self.newest_ack]) * DRIFT + 0.010:
            raise IncarnationEnded("the local clock has stalled")
        if not self.period.valid() and not self.period.limit:
            self.period = Period()
        self.period.deadline = self._sent_at[ack.seq] + self.seconds
        if self.period.valid():
            self.period.refuted = False
        self._term = ack.term
        self.newest_ack = ack.seq
        self._forget(lambda seq, _: seq < ack.seq)
        return True

    def revoke(self) -> None:
        self.period.deadline = -math.inf
