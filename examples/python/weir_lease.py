"""The worker's side of the lease: "Heartbeats and the lease" in docs/reference/protocol.md."""

import math
import time

from weir.v1.session_pb2 import Ack

# CLOCK_BOOTTIME keeps running while the machine is suspended. Only Linux has it.
CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
CLOCK_CLASS = 2


def now() -> float:
    return time.clock_gettime(CLOCK)


class IncarnationEnded(Exception):
    """The worker must stop all its shards and register again."""


class Period:
    """An unbroken time during which the lease is valid. Any thread may call `valid`."""

    def __init__(self) -> None:
        self.deadline = -math.inf

    def valid(self, margin: float = 0.0) -> bool:
        return now() + margin < self.deadline


class Lease:
    """The lease of one incarnation.

    A shard belongs to the period in which it started. An ack after a lapse begins a new period, so it cannot revive
    the shards of the old one.
    """

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.period = Period()
        self.newest_ack = 0
        self._seq = 0
        self._term = 0
        self._sent_at: dict[int, float] = {}

    def next_heartbeat(self) -> int:
        """Records the time of a heartbeat that is about to be built, and returns its sequence number."""
        self._seq += 1
        self._sent_at[self._seq] = now()
        return self._seq

    def saw_term(self, term: int) -> None:
        self._term = max(self._term, term)

    def renew(self, ack: Ack) -> bool:
        """Extends the lease. Returns False for an ack that must be ignored."""
        if ack.term < self._term or not self.newest_ack < ack.seq <= self._seq:
            return False
        if self.newest_ack:
            local = now() - self._sent_at[self.newest_ack]
            if ack.elapsed_ns / 1e9 > local * 1.25 + 0.010:
                raise IncarnationEnded("the local clock has stalled")
        if not self.period.valid():
            self.period = Period()
        self.period.deadline = self._sent_at[ack.seq] + self.seconds
        self._term = ack.term
        self.newest_ack = ack.seq
        self._sent_at = {seq: at for seq, at in self._sent_at.items() if seq >= ack.seq}
        return True

    def revoke(self) -> None:
        self.period.deadline = -math.inf
