package cluster

import (
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

const defaultTimeRange = 24 * time.Hour

// namedTime is a time that a user has named. It lasts as long as its smallest unit: 03:10 is a minute, and a date is a day.
type namedTime struct {
	first, last time.Time
	// age is set for a duration before now, and undated for a time of day without a date.
	age, undated bool
}

// parseTimeRange interprets --since and --until in the time zone of now. A time of day is its latest occurrence. In --until it
// is instead the first one after a --since that names a time, so that "--since 23:50 --until 00:10" is twenty minutes.
func parseTimeRange(sinceText, untilText string, now time.Time) (since, until time.Time, err error) {
	start, err := parseTimeFlag("--since", sinceText, now)
	if err != nil {
		return since, until, err
	}
	end, err := parseTimeFlag("--until", untilText, now)
	if err != nil {
		return since, until, err
	}
	switch {
	case sinceText == "":
		start.first = end.last.Add(-defaultTimeRange)
	case end.undated && !start.age:
		end, _ = parseTimeOfDay(untilText, start.first)
		if end.last.Before(start.first) {
			end, _ = parseTimeOfDay(untilText, start.first.AddDate(0, 0, 1))
		}
	}
	if untilText != "" && end.last.Before(start.first) {
		return since, until, call.Usage("--since %s is after --until %s; swap them, or add a date",
			start.first.Format(time.DateTime), end.first.Format(time.DateTime))
	}
	return start.first, end.last, nil
}

func parseTimeFlag(flag, text string, now time.Time) (namedTime, error) {
	if age, ok := parseDuration(text); ok || text == "" || text == "now" { // the last two have the age 0
		return namedTime{first: now.Add(-age), last: now.Add(-age), age: true}, nil
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return namedTime{first: at, last: at}, nil
	}
	if t, ok := parseTimeOfDay(text, now); ok {
		if t.first.After(now) {
			t, _ = parseTimeOfDay(text, now.AddDate(0, 0, -1))
		}
		t.undated = true
		return t, nil
	}
	words := strings.NewReplacer("today", now.Format(time.DateOnly), "yesterday", now.AddDate(0, 0, -1).Format(time.DateOnly), "T", " ")
	date, clock, hasClock := strings.Cut(words.Replace(text), " ")
	day, err := time.ParseInLocation(time.DateOnly, date, now.Location())
	if err == nil && !hasClock {
		return namedTime{first: day, last: day.AddDate(0, 0, 1).Add(-time.Millisecond)}, nil
	}
	if t, ok := parseTimeOfDay(clock, day); err == nil && ok {
		return t, nil
	}
	return namedTime{}, call.Usage("%s %q is not a time", flag, text).
		Next("use an age such as 2h or 3d, or a time such as 03:10 or '2026-03-01 03:10'")
}

// parseDuration accepts whole days, and Go's durations that are not negative.
func parseDuration(text string) (time.Duration, bool) {
	if count, ok := strings.CutSuffix(text, "d"); ok {
		days, err := strconv.ParseUint(count, 10, 16)
		return time.Duration(days) * 24 * time.Hour, err == nil
	}
	d, err := time.ParseDuration(text)
	return d, err == nil && d >= 0
}

func parseTimeOfDay(text string, day time.Time) (namedTime, bool) {
	for layout, unit := range map[string]time.Duration{"15:04": time.Minute, time.TimeOnly: time.Second} {
		if t, err := time.Parse(layout, text); err == nil {
			first := time.Date(day.Year(), day.Month(), day.Day(), t.Hour(), t.Minute(), t.Second(), 0, day.Location())
			return namedTime{first: first, last: first.Add(unit - time.Millisecond)}, true
		}
	}
	return namedTime{}, false
}
