"""Decides when a schedule is late. Go's shardsql/every_late.go explains the rules."""

import math

MIN_PATIENCE = 5.0
LONGEST_JOB = 3600.0


class Lateness:
    """Its times are those of the worker's clock. The schedule is late from `late_at` on, unless a call changes that."""

    def __init__(self) -> None:
        self.due = math.inf  # when the oldest unhandled period ends or has ended
        self.late_at = math.inf
        self.job_began = math.inf
        self._end = 0  # names that period
        self._spent = 0.0  # in the failed attempts at its job
        self._patience = MIN_PATIENCE
        self._gained_at = math.inf
        self._to_beat = 0.0  # the lag at that time, or while the schedule is late, the highest after a commit

    def expect(self, now: float, end: int, lag: float, length: float) -> None:
        """Follows each commit, and each reading of the database's clock."""
        was_on_time, advanced, is_late = self.due > now, end != self._end, now >= self.late_at
        self._end, self.due, self._patience = end, now - lag, max(length, MIN_PATIENCE)
        if advanced:
            self.job_began, self._spent = math.inf, 0.0
        goal = self._to_beat - (min(self._patience, LONGEST_JOB) if is_late else 0.0)
        gained = advanced and (lag <= self._patience or lag < goal)
        if was_on_time or lag <= 0 or gained:
            self._gained_at, self._to_beat, self.late_at = max(now, self.due), max(lag, 0.0), math.inf
        elif advanced and is_late:
            self._to_beat = max(self._to_beat, lag)
        self._review(now)

    def set_running(self, now: float, is_running: bool) -> None:
        self._spent += max(now - self.job_began, 0.0)
        self.job_began = now if is_running else math.inf
        self._review(now)

    def _review(self, now: float) -> None:
        if now < self.late_at:
            self.late_at = max(min(self._gained_at + self._patience, self.job_began + LONGEST_JOB - self._spent), now)
