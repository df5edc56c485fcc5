"""The periods of `every`. A schedule is a cursor whose position is a time, in milliseconds since 1970."""

import math
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta, timezone
from typing import NamedTuple

from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import cursor_statements as sql
from weir._sql.calendars import Calendar, misused
from weir._sql.consumer import JOB_LISTED, JOB_STORED, NAME, Consumer, Moved
from weir._sql.cursor import Cursor
from weir._sql.dialects import Link
from weir._sql.lateness import Lateness

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
MILLISECOND = timedelta(milliseconds=1)
# Bounds how late a period runs if the worker's timers are slow, or the database's clock is corrected.
MAX_SLEEP = 60.0
# The pause after another transaction has moved the schedule.
REREAD_AFTER = 0.1
# The number of those pauses in which the handler can start its other schedules.
MAX_DOUBTS = 10
# For how long a turn may begin further periods. With one for each turn, quick jobs would fall behind beside a slow one.
TURN_LENGTH = 0.5
CLOCKS = {"postgresql": sql.CLOCK_POSTGRES, "mysql": sql.CLOCK_MYSQL, "sqlite": sql.CLOCK_SQLITE}


class Period(NamedTuple):
    """The time from `start` up to, but not including, `end`.

    Both are in UTC, also with a calendar, because a column without a zone would take a local time as it is written.
    `start.astimezone(zone)` has the local day and month.
    """

    start: datetime
    end: datetime


class Periods:
    """Divides time by an interval or a calendar."""

    def __init__(self, name: str, interval: timedelta | None, calendar: Calendar | None) -> None:
        if calendar is not None and interval is not None:
            raise misused(f"the schedule {name!r} has both an interval and a calendar; pass only one")
        if calendar is not None and not callable(calendar):
            raise misused(f"the calendar of {name!r} is {calendar!r}; pass a function, such as weir.sql.daily(zone)")
        is_valid = isinstance(interval, timedelta) and interval >= MILLISECOND and not interval % MILLISECOND
        if calendar is None and not is_valid:
            raise misused(f"the interval of {name!r} is {interval!r}; use a positive timedelta of whole milliseconds, "
                          "or a calendar")
        self._name = name
        self._interval = interval // MILLISECOND if interval else 0
        self._calendar = calendar

    def starting_at(self, position: int) -> Period:
        start = _time_of(position)
        if self._calendar is None:
            return Period(start, _time_of((position // self._interval + 1) * self._interval))
        end = self._calendar(start)
        if not isinstance(end, datetime) or end.utcoffset() is None or end <= start:
            raise misused(f"the calendar of {self._name!r} has returned {end!r} for the period from {start}; return a "
                          "datetime that has a time zone, and is after that start")
        # Rounded down, the next period would start before this end, and the calendar would return the same end again.
        return Period(start, _time_of(-((EPOCH - end) // MILLISECOND)))

    def usual_length(self, period: Period) -> float:
        """Returns the longer of a period and the next, since the first one of a calendar can be very short."""
        length = period.end - period.start
        with suppress(Exception):  # an error is raised once that period is reached
            length = max(length, self.starting_at(_position_of(period.end)).end - period.end)
        return length.total_seconds()


def _time_of(position: int) -> datetime:
    return EPOCH + position * MILLISECOND


def _position_of(time: datetime) -> int:
    return (time - EPOCH) // MILLISECOND


class Job:
    """The state of one call of `every`."""

    def __init__(
        self, shard: Shard, name: str, interval: timedelta | None, calendar: Calendar | None, since: datetime,
        backfill: bool,
    ) -> None:
        if not re.fullmatch(NAME, name):
            raise misused(f"{name!r} cannot name a schedule; use 1 to 64 letters, digits, dots, hyphens or underscores")
        self._periods = Periods(name, interval, calendar)
        if not isinstance(since, datetime):
            raise misused(f"the schedule {name!r} has no start; set since to the time from which the shard has work, "
                          "as a datetime with a time zone")
        if since.utcoffset() is None:
            raise misused(f"the start of {name!r}, {since}, has no time zone; set its tzinfo, such as timezone.utc")
        if since < EPOCH + MILLISECOND:
            raise misused(f"the start of {name!r} is {since}; set since to a time after the beginning of 1970")
        self._since = _position_of(since)
        if self._periods.starting_at(self._since) != self._periods.starting_at(self._since):
            raise misused(f"the calendar of {name!r} has returned two different ends for one start; compute the end "
                          "from the argument alone")
        if shard.count and ownership_of(shard).tenure.resizable:
            raise misused(f"a merge could join keys that have reached different periods of {name!r}; use named shards, "
                          "or a worker that is not resizable")
        ownership_of(shard).cursors.schedules.add(name)
        self.consumer = Consumer(name, is_schedule=True)
        self._name = name
        self._backfill = backfill
        self._doubts = 0  # the transactions that have taken the schedule for a renamed one
        self._shard = shard
        self.test_clock = ownership_of(shard).tenure.schedule_clock
        self.kind = ""  # of the database
        self._now = 0  # the latest reading of the database's clock, or 0
        self._read_at = 0.0
        self._next: Period | None = None  # the latest that was looked up
        self.length = 0.0  # its usual length
        self._next_end = 0  # or 0 if the position is unknown
        # A job that fails ends the call, and the next one continues its record.
        self._lateness: Lateness = ownership_of(shard).attachments.get((Lateness, name)) or Lateness()

    def is_due(self) -> bool:
        return self._now >= self._next_end

    def has_read_clock(self) -> bool:
        return self._now > 0

    def needs_first_reading(self) -> bool:
        return self._next_end > 0 and not self._now

    def read_test_clock(self) -> bool:
        """Returns False unless a test has set the time, and the schedule knows its position."""
        time = self.test_clock.time if self.test_clock and self._next_end else None
        if time:
            self._note_reading(_position_of(time))
        return bool(time)

    def read_clock(self, link: Link) -> None:
        """Precedes the transaction, whose snapshot is therefore later than the end of its period."""
        time = self.test_clock.time if self.test_clock else None
        self._note_reading(_position_of(time) if time else int(link.query(CLOCKS[link.kind])[0][0]))

    def _note_reading(self, position: int) -> None:
        self._now, self._read_at = position, now()
        self._note_next()

    def _note_next(self) -> None:
        """Tells health, and a test that waits, which period the schedule has reached."""
        if not self._now or not self._next_end:
            return
        lag = (self._now - self._next_end) / 1000 + now() - self._read_at
        self._lateness.expect(now(), self._next_end, lag, self.length)
        self._report()
        if self.test_clock:
            self.test_clock.next_ends[self._shard.group, self._shard.name, self._name] = _time_of(self._next_end)

    @contextmanager
    def running(self) -> Iterator[None]:
        self._lateness.set_running(now(), True)
        self._report()
        unfinished = ownership_of(self._shard).attachments
        unfinished[Lateness, self._name] = self._lateness
        try:
            yield
            unfinished.pop((Lateness, self._name), None)
        finally:
            self._lateness.set_running(now(), False)
            self._report()

    def _report(self) -> None:
        cause = "its job hangs, fails, or takes longer than a period"
        if self._lateness.job_began == math.inf:
            cause = "it waits for a barrier, or for the jobs of other shards, which share half of the pool"
        detail = f'the schedule "{self._name}" is late, and is not catching up: {cause}'
        ownership_of(self._shard).set_late(self, self._lateness.due, detail, self._lateness.late_at)

    def close(self) -> None:
        ownership_of(self._shard).clear_late(self)

    def sleep(self) -> float:
        return REREAD_AFTER if self.is_due() else min((self._next_end - self._now) / 1000, MAX_SLEEP)

    def take(self, link: Link, cursor: Cursor) -> Period | None:
        """Moves the cursor over the next period if that has ended, or to the start of a new schedule."""
        if any(at > cursor.after for at in cursor._inherited.rows.values()):
            raise misused(
                f"the shard's keys have reached different periods of {self._name!r} under another count; create the "
                "group with that count again and let it catch up, or give the schedule a new name and start"
            )
        self.kind = link.kind
        if not cursor.after.id:
            self._refuse_rename(link)
            cursor.take(cursor._keys.number, (0, self._since))
            cursor._taken = 0  # it is no period
            return None
        period = self._period_from(cursor.after.id)
        if self._now < _position_of(period.end):
            return None
        cursor.take(cursor._keys.number, (0, _position_of(period.end)))
        return period

    def note(self, committed: Cursor | None) -> None:
        self._next_end = _position_of(self._period_from(committed._last.id).end) if committed else 0
        self._note_next()

    def _period_from(self, position: int) -> Period:
        if not self._next or _position_of(self._next.start) != position:
            self._next = self._periods.starting_at(position)
            self.length = self._periods.usual_length(self._next)
        return self._next

    def _refuse_rename(self, link: Link) -> None:
        """Looks for a schedule that an earlier owner has run, that this one does not run, and that would be repeated.

        A schedule that still runs is no evidence: of two that begin together, one can be far ahead when the shard
        moves, before the other has reached the database.
        """
        cursors = ownership_of(link.shard).cursors
        earlier = [name for name in cursors.earlier(link.kind + JOB_LISTED) if name not in cursors.schedules]
        if self._backfill or self.consumer.used or not earlier:
            return
        self.read_clock(link)
        positions = [(self.consumer.position_of(link, JOB_STORED + name).id, name) for name in earlier]
        passed = [(at, name) for at, name in positions if self._since < at <= self._now]  # a future one is only a start
        if not passed:
            return
        if self._doubts < MAX_DOUBTS:
            self._doubts += 1
            raise Moved
        reached, former = max(passed)
        raise misused(
            f"the new schedule {self._name!r} would repeat the time up to {EPOCH + reached * MILLISECOND}, which the "
            f"shard's former schedule {former!r} has passed; keep the old name, set since to that time or later, or "
            "set backfill to run those periods on purpose"
        )
