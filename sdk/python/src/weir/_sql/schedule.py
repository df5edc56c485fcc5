"""The periods of `every`. A schedule is a cursor whose position is a time, in milliseconds since 1970."""

import re
from datetime import datetime, timedelta, timezone
from typing import NamedTuple

from weir._errors import WeirError
from weir._shard import Shard, ownership_of
from weir._sql import cursor_statements as sql
from weir._sql.consumer import JOB_LISTED, JOB_STORED, NAME, Consumer, Moved
from weir._sql.cursor import Cursor
from weir._sql.dialects import Link

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
MILLISECOND = timedelta(milliseconds=1)
# Bounds how late a period runs if the worker's timers are slow, or the database's clock is corrected.
MAX_SLEEP = 60.0
# The pause after another transaction has moved the schedule.
REREAD_AFTER = 0.1
# The number of those pauses in which the handler can start its other schedules.
MAX_DOUBTS = 10
CLOCKS = {"postgresql": sql.CLOCK_POSTGRES, "mysql": sql.CLOCK_MYSQL, "sqlite": sql.CLOCK_SQLITE}


class Period(NamedTuple):
    """The time from `start` up to, but not including, `end`. Both are in UTC."""

    start: datetime
    end: datetime


def misused(message: str) -> WeirError:
    return WeirError("SHARD_SCHEDULE_MISUSED", message)


class Job:
    """The state of one call of `every`."""

    def __init__(self, shard: Shard, name: str, interval: timedelta, since: datetime, backfill: bool) -> None:
        if not re.fullmatch(NAME, name):
            raise misused(f"{name!r} cannot name a schedule; use 1 to 64 letters, digits, dots, hyphens or underscores")
        if not isinstance(interval, timedelta) or interval < MILLISECOND or interval % MILLISECOND:
            raise misused(f"the interval of {name!r} is {interval!r}; use a positive timedelta of whole milliseconds")
        if not isinstance(since, datetime):
            raise misused(f"the schedule {name!r} has no start; set since to the time from which the shard has work, "
                          "as a datetime with a time zone")
        if since.utcoffset() is None:
            raise misused(f"the start of {name!r}, {since}, has no time zone; set its tzinfo, such as timezone.utc")
        if since < EPOCH + MILLISECOND:
            raise misused(f"the start of {name!r} is {since}; set since to a time after the beginning of 1970")
        if shard.count and ownership_of(shard).tenure.resizable:
            raise misused(f"a merge could join keys that have reached different periods of {name!r}; use named shards, "
                          "or a worker that is not resizable")
        ownership_of(shard).cursors.schedules.add(name)
        self.consumer = Consumer(name, is_schedule=True)
        self._name = name
        self._backfill = backfill
        self._doubts = 0  # the transactions that have taken the schedule for a renamed one
        self._interval = interval // MILLISECOND
        self._since = (since - EPOCH) // MILLISECOND
        self._now = 0  # the latest reading of the database's clock
        self._next_end = 0  # or 0 if the position is unknown

    def is_due(self) -> bool:
        return self._now >= self._next_end

    def read_clock(self, link: Link) -> None:
        """Precedes the transaction, whose snapshot is therefore later than the end of its period."""
        self._now = int(link.query(CLOCKS[link.kind])[0][0])

    def sleep(self) -> float:
        return REREAD_AFTER if self.is_due() else min((self._next_end - self._now) / 1000, MAX_SLEEP)

    def take(self, link: Link, cursor: Cursor) -> Period | None:
        """Moves the cursor over the next period if that has ended, or to the start of a new schedule."""
        if any(at > cursor.after for at in cursor._inherited.rows.values()):
            raise misused(
                f"the shard's keys have reached different periods of {self._name!r} under another count; create the "
                "group with that count again and let it catch up, or give the schedule a new name and start"
            )
        start, end = cursor.after.id, self._end_after(cursor.after.id)
        if not start:
            self._refuse_rename(link)
            cursor.take(cursor._keys.number, (0, self._since))
            cursor._taken = 0  # it is no period
        if not start or self._now < end:
            return None
        cursor.take(cursor._keys.number, (0, end))
        return Period(EPOCH + start * MILLISECOND, EPOCH + end * MILLISECOND)

    def note(self, committed: Cursor | None) -> None:
        self._next_end = self._end_after(committed._last.id) if committed else 0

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

    def _end_after(self, start: int) -> int:
        return (start // self._interval + 1) * self._interval
