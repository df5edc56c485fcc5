"""For how long a shard outlasts the lease: "Failsafe mode" in docs/reference/protocol.md."""

import math

from weir._lease import Period, now

# For how long a confirmation allows responses from memory.
MAX_STALENESS = 2.0
# The longest lease, with the drift of two clocks. Once a claim has lasted this long, every earlier permit has run out.
WATCH_CLAIM_FOR = 37.0


class Permit:
    """Tracks the store's confirmations of one token. Any thread may use it: a lost update only shortens the permit."""

    def __init__(self, period: Period, lease: float) -> None:
        self._period = period
        self._lease = lease
        self._claimed_at: float | None = None
        self._asked_at = -math.inf  # when the latest successful confirmation, or else the claim, began

    def claimed(self, asked_at: float) -> None:
        self._asked_at = asked_at
        self._claimed_at = now()

    def confirmed(self, asked_at: float) -> None:
        """A permit that has run out is not revived. A successor relies on that when it stops watching its claim."""
        if self.valid():
            self._asked_at = max(self._asked_at, asked_at)

    def valid(self) -> bool:
        return self._period.valid() or (self._period.within_limit() and now() - self._asked_at < self._lease)

    def recent(self) -> bool:
        return now() - self._asked_at < MAX_STALENESS

    def due(self) -> bool:
        """Reports whether confirmations are needed.

        A new owner needs them even under its lease. If the store loses its claim in a failover, a predecessor that is
        cut off would be confirmed again, and an idle owner would never notice.
        """
        if self._claimed_at is None:
            return False
        return self._asked_at - self._claimed_at < WATCH_CLAIM_FOR or not self._period.valid(self._lease / 2)
