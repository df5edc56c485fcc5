"""Days, weeks and months in a time zone, as in Go's shardsql/calendar.go.

A day does not always begin at 00:00: a change of the clocks can skip or repeat that time, or skip the whole day. A
period therefore ends at the first instant whose local date is the wanted one or later.
"""

import bisect
from calendar import MONDAY, monthrange
from collections.abc import Callable
from datetime import date, datetime, timedelta, timezone, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from weir._errors import WeirError

DAY, SECOND = timedelta(days=1), timedelta(seconds=1)

Calendar = Callable[[datetime], datetime]


def misused(message: str) -> WeirError:
    return WeirError("SHARD_SCHEDULE_MISUSED", message)


def daily(zone: tzinfo | str) -> Calendar:
    """Ends a period at the start of each day in a time zone, such as "Asia/Kolkata"."""
    return _by_dates(zone, lambda today: today + DAY)


def weekly(zone: tzinfo | str, day: int = MONDAY) -> Calendar:
    """Is `daily` for weeks that begin on a given day, from `calendar.MONDAY`, which is 0, to `calendar.SUNDAY`."""
    if day not in range(7):
        raise misused(f"{day!r} is not a day of the week; use calendar.MONDAY to calendar.SUNDAY, which are 0 to 6")
    return _by_dates(zone, lambda today: today + ((day - today.weekday() - 1) % 7 + 1) * DAY)


def monthly(zone: tzinfo | str, day: int = 1) -> Calendar:
    """Is `daily` for months that begin on a given day. In a month that lacks that day, its last day counts."""
    if day not in range(1, 32):
        raise misused(f"{day!r} is not a day of the month; use 1 to 31")

    def in_month_of(other: date) -> date:
        return other.replace(day=min(day, monthrange(other.year, other.month)[1]))

    def after(today: date) -> date:
        return in_month_of(today if in_month_of(today) > today else today.replace(day=1) + 31 * DAY)

    return _by_dates(zone, after)


def _by_dates(zone: tzinfo | str, after: Callable[[date], date]) -> Calendar:
    known = _time_zone(zone)
    return lambda start: _first_second_of(after(start.astimezone(known).date()), known, start).astimezone(known)


def _time_zone(zone: object) -> tzinfo:
    if isinstance(zone, tzinfo):
        return zone
    advice = f'{zone!r} is not a time zone; use a tzinfo, or a name such as "Asia/Kolkata"'
    if not isinstance(zone, str):  # to astimezone, None would mean the zone of the machine
        raise misused(advice)
    try:
        return ZoneInfo(zone)
    except (ZoneInfoNotFoundError, ValueError, OSError) as error:
        raise misused(f"{advice}, and install tzdata if the system has no zones") from error


def _first_second_of(wanted: date, zone: tzinfo, after: datetime) -> datetime:
    def has_reached(seconds: int) -> bool:
        return (earliest + seconds * SECOND).astimezone(zone).date() >= wanted

    midnight = datetime(wanted.year, wanted.month, wanted.day, tzinfo=timezone.utc)
    offsets = [at.astimezone(zone).utcoffset() or timedelta() for at in (midnight - DAY, midnight + DAY)]
    earliest = max(midnight - max(offsets), after.astimezone(timezone.utc).replace(microsecond=0) + SECOND)
    if has_reached(0):  # the clocks may be set back to the previous date afterwards, which would mislead the search
        return earliest
    candidates = range((midnight - min(offsets) - earliest) // SECOND)
    return earliest + bisect.bisect_left(candidates, True, key=has_reached) * SECOND
