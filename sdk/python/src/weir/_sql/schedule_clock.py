"""Replaces the database's clock for schedules, in tests.

A period that runs early never runs again, so no setting leads here. Only weir.testing makes such a clock, for its own
cluster and its fake shards.
"""

from datetime import datetime, timezone

from weir._steps import Signal


class ScheduleClock:
    """Has no effect until it is set. Any thread may use it."""

    def __init__(self) -> None:
        self.time: datetime | None = None
        self.moved = Signal()
        # By group, shard and schedule: the end of the oldest period that is not handled.
        self.next_ends: dict[tuple[str, str, str], datetime] = {}

    def set(self, time: datetime) -> None:
        if time.utcoffset() is None or time.timestamp() < 0.001:
            raise ValueError(f"the time is {time}; set one that has a time zone, and is after the beginning of 1970")
        self.time = time
        self.moved.notify()

    def read(self) -> datetime:
        return self.time or datetime.now(timezone.utc)

    def has_passed(self, schedule: tuple[str, str, str], time: datetime) -> bool:
        """Reports whether a schedule has committed all periods that have ended by a time."""
        return self.next_ends.get(schedule, time) > time
