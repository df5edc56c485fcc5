"""Times heartbeats and attempts to reconnect, so that a large fleet does not overload its leader."""

import random

# Once the lease has lapsed, haste can no longer save it. This factor keeps the time between attempts below the lease.
LAPSED_PATIENCE = 3
# This many times that patience is half a minute in the largest fleet, in which a leader can register all its workers.
CROWDED_BACKOFF = 6


class Pace:
    """A leader asks a large fleet for longer periods. That is how a worker knows that it has many peers."""

    def __init__(self, shortest: float, usable_lease: float) -> None:
        self.period: float = max(shortest, min(usable_lease / 10, 1.0))
        # A leader may lengthen the period as long as two thirds of the lease, and 5 s, remain to outlast an election.
        self._longest = min(usable_lease / 3, usable_lease - 5)
        self._interval = 0.0

    def inherit(self, previous: "Pace") -> None:
        """Takes over what the previous incarnation knew of the fleet, which matters most before the first ack."""
        self._interval = previous._interval

    def follow(self, requested: float) -> float:
        """Returns the time from the latest heartbeat to the next. A request of zero is none."""
        adjustable = requested > 0 and self._longest > self.period
        self._interval = min(requested, self._longest) if adjustable else self.period
        return self._interval

    def next(self) -> float:
        """The requested interval also applies while acks are missing, because the leader may be overloaded."""
        return max(self.period, self._interval)

    def patience(self, leased: bool) -> float:
        """Returns how long to wait for a slow server, which is zero unless the fleet is large."""
        if self._interval < 1.5 * self.period:
            return 0.0
        return self._interval / 2 * (1 if leased else LAPSED_PATIENCE)

    def reconnect_in(self, leased: bool, until_heartbeat: float) -> float:
        """After an election, each worker of a large fleet first tries when its next heartbeat is due."""
        patience = self.patience(leased)
        return max(until_heartbeat, 0.0) + random.uniform(0, patience / 2) if patience else 0.0

    def register_in(self, failures: int) -> float:
        """Much of a large fleet can expire together, and its leader would then respond to no registration in time."""
        return self.patience(leased=False) * min(1 << min(failures - 1, 8), CROWDED_BACKOFF) * random.uniform(0.5, 1.0)
