package shardsql

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// lateSpans runs jobs of the given durations, and returns from when until when the schedule was late. The first period ends at zero. The
// schedule starts at a later time, and then waits for its first turn.
func lateSpans(period, start, queued time.Duration, jobs ...time.Duration) (spans []time.Duration) {
	var l lateness
	now, due := start, time.Duration(0)
	note := func() {
		if l.review(now); l.late != (len(spans)%2 == 1) {
			spans = append(spans, now)
		}
	}
	pass := func(d time.Duration) {
		for until := now + d; now < until; note() {
			now = min(now+l.review(now), until)
		}
	}
	l.expect(now, 1, now-due, period)
	pass(queued)
	for i, takes := range jobs {
		pass(due - now)
		l.setRunning(now, true)
		pass(takes)
		l.setRunning(now, false)
		due += period
		l.expect(now, int64(i)+2, now-due, period)
		note()
	}
	return spans
}

func repeated(count int, jobs ...time.Duration) (all []time.Duration) {
	for range count {
		all = append(all, jobs...)
	}
	return all
}

// test_schedules.py has the same cases.
func TestAScheduleIsLateOnlyIfItGainsNoGround(t *testing.T) {
	const s, month = time.Second, 30 * wholeDay
	require.Empty(t, lateSpans(month, 0, 0, time.Minute, time.Minute), "an honest monthly job")
	require.Empty(t, lateSpans(wholeDay, 0, 3*time.Hour, s), "a long queue at midnight")
	require.Empty(t, lateSpans(s, time.Hour, 0, repeated(100, 900*time.Millisecond)...), "a slow catch-up")
	require.Equal(t, []time.Duration{5 * s, 20 * s}, lateSpans(s, 0, 0, 20*s, 0, 0, 0, 0, 0, 0, 0), "a hang, and then a catch-up")
	require.Equal(t, []time.Duration{time.Hour, 2 * time.Hour}, lateSpans(month, 0, 0, 2*time.Hour), "a monthly job hangs")
	require.Equal(t, []time.Duration{11 * s}, lateSpans(s, 0, 0, repeated(20, 3*s)...), "each job takes longer than a period")
	require.Len(t, lateSpans(s, 0, 0, repeated(20, 3*s, s/2)...), 1, "quick jobs among slow ones do not end the report")
	require.Equal(t, []time.Duration{wholeDay}, lateSpans(wholeDay, 0, 2*wholeDay), "a queue that does not drain")
}

func TestTheFailedAttemptsAtAJobAddUp(t *testing.T) {
	var l lateness
	l.expect(0, 1, 0, 30*wholeDay)
	l.setRunning(0, true)
	l.setRunning(40*time.Minute, false)
	l.setRunning(41*time.Minute, true)
	require.Equal(t, 20*time.Minute, l.review(41*time.Minute))
	l.setRunning(42*time.Minute, false)
	l.expect(42*time.Minute, 2, time.Minute, 30*wholeDay)
	l.setRunning(42*time.Minute, true)
	require.Equal(t, time.Hour, l.review(42*time.Minute))
}
