package shardsql

import (
	"sort"
	"time"
)

// A day does not always begin at 00:00: a change of the clocks can skip or repeat that time, or skip the whole day. time.Date does not say
// which instant it returns then. These calendars instead end a period at the first instant whose local date is the wanted one or later.
// Dates are held as midnight in UTC. weir/_sql/calendars.py does the same, and shards/testdata/calendar_vectors.json checks both.

const wholeDay = 24 * time.Hour

// Calendar returns the end of the period that begins at start, which it gets in UTC. The result must be later than start, must depend
// on nothing else, and is rounded up to a millisecond. The method Next of a cron library's schedule fits.
type Calendar func(start time.Time) time.Time

// Daily ends a period at the start of each day in a time zone. [Every] refuses the calendar if the zone is nil.
func Daily(zone *time.Location) Calendar {
	return byDates(zone, true, func(today time.Time) time.Time { return today.Add(wholeDay) })
}

// Weekly is like [Daily] for weeks that begin on a given day.
func Weekly(zone *time.Location, day time.Weekday) Calendar {
	return byDates(zone, time.Sunday <= day && day <= time.Saturday, func(today time.Time) time.Time {
		return today.AddDate(0, 0, int(day-today.Weekday()+6)%7+1)
	})
}

// Monthly is like [Daily] for months that begin on a given day, from 1 to 31. In a month that lacks that day, its last day counts.
func Monthly(zone *time.Location, day int) Calendar {
	return byDates(zone, 1 <= day && day <= 31, func(today time.Time) time.Time {
		in := func(month time.Month) time.Time {
			last := time.Date(today.Year(), month+1, 0, 0, 0, 0, 0, time.UTC)
			return last.AddDate(0, 0, min(day-last.Day(), 0))
		}
		if date := in(today.Month()); date.After(today) {
			return date
		}
		return in(today.Month() + 1)
	})
}

func byDates(zone *time.Location, validDay bool, next func(today time.Time) time.Time) Calendar {
	if zone == nil || !validDay {
		return func(time.Time) time.Time { return time.Time{} }
	}
	return func(start time.Time) time.Time {
		year, month, day := start.In(zone).Date()
		date := next(time.Date(year, month, day, 0, 0, 0, 0, time.UTC))
		return time.Unix(firstSecondOf(date, zone, start.Unix()), 0).In(zone)
	}
}

// firstSecondOf returns the first second after a given one at which a zone has reached a date.
func firstSecondOf(date time.Time, zone *time.Location, after int64) int64 {
	offset := func(second int64) int64 {
		_, offset := time.Unix(second, 0).In(zone).Zone()
		return int64(offset)
	}
	reached := func(second int64) bool { return second+offset(second) >= date.Unix() }
	before, later := offset(date.Add(-wholeDay).Unix()), offset(date.Add(wholeDay).Unix())
	earliest, latest := max(date.Unix()-max(before, later), after+1), date.Unix()-min(before, later)
	if reached(earliest) { // the clocks may be set back to the previous date afterwards, which would mislead the search
		return earliest
	}
	return earliest + int64(sort.Search(int(latest-earliest), func(i int) bool { return reached(earliest + int64(i)) }))
}
