package shardsql

import (
	"encoding/json"
	"os"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"
)

func TestCalendarsMatchTheVectors(t *testing.T) {
	text, err := os.ReadFile("../testdata/calendar_vectors.json")
	require.NoError(t, err)
	var vectors []struct {
		Case, Calendar, Zone string
		Day                  int
		Weekday              time.Weekday `json:"iso_weekday"`
		Start                time.Time
		Ends                 []string
	}
	require.NoError(t, json.Unmarshal(text, &vectors))
	require.NotEmpty(t, vectors)
	for _, v := range vectors {
		zone, err := time.LoadLocation(v.Zone)
		require.NoError(t, err)
		calendars := map[string]Calendar{"daily": Daily(zone), "weekly": Weekly(zone, v.Weekday%7), "monthly": Monthly(zone, v.Day)}
		at := v.Start
		for _, want := range v.Ends {
			p, err := Schedule{Calendar: calendars[v.Calendar]}.periodFrom(at.UnixMilli())
			require.NoError(t, err)
			require.Equal(t, at.UTC(), p.Start)
			require.Equal(t, time.UTC, p.End.Location())
			require.Equal(t, want, p.End.In(zone).Format("2006-01-02T15:04:05.999-07:00"), "%s: %s", v.Zone, v.Case)
			at = p.End
		}
	}
}

func TestACalendarThatMakesNoSenseIsRefused(t *testing.T) {
	since := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	counted := since
	for _, c := range []struct {
		want     string
		calendar Calendar
	}{
		{"not nil", Daily(nil)},
		{"day exists", Weekly(time.UTC, 7)},
		{"day exists", Monthly(time.UTC, 0)},
		{"day exists", Monthly(time.UTC, 32)},
		{"a time after that start", func(start time.Time) time.Time { return start }},
		{"a time after that start", func(start time.Time) time.Time { return time.UnixMilli(start.Unix() + 60) }},
		{"up to the year 9999", func(start time.Time) time.Time { return time.Unix(start.UnixMilli(), 0) }},
		{"two different ends", func(time.Time) time.Time {
			counted = counted.Add(time.Hour)
			return counted
		}},
	} {
		err := Schedule{Name: "c", Since: since, Calendar: c.calendar}.check()
		require.ErrorIs(t, err, errScheduleMisused)
		require.ErrorContains(t, err, c.want)
	}
	require.ErrorContains(t, Schedule{Name: "c", Since: since, Calendar: Daily(time.UTC), Interval: time.Hour}.check(), "both an interval and a calendar")
}

func TestAnEndBetweenTwoMillisecondsIsRoundedUp(t *testing.T) {
	endOfDay := Schedule{Calendar: func(start time.Time) time.Time { return start.Truncate(wholeDay).Add(wholeDay - time.Microsecond) }}
	p, err := endOfDay.periodFrom(wholeDay.Milliseconds())
	require.NoError(t, err)
	require.Equal(t, time.Date(1970, 1, 3, 0, 0, 0, 0, time.UTC), p.End)
}

func TestAShortFirstPeriodHasThePatienceOfTheNext(t *testing.T) {
	monthly := Schedule{Calendar: Monthly(time.UTC, 1)}
	p, err := monthly.periodFrom(time.Date(2020, 12, 31, 23, 59, 58, 0, time.UTC).UnixMilli())
	require.NoError(t, err)
	require.Equal(t, 31*wholeDay, monthly.usualLength(p))
}
