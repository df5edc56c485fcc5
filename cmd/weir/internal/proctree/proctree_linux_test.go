package proctree

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
)

func TestPIDRangesAreDisjointAndWithinTheLimit(t *testing.T) {
	for limit, count := range map[int]int{32768: 253, 99999: 778, 4194304: 1023} {
		ranges := pidRanges(limit)
		require.Len(t, ranges, count)
		slices.SortFunc(ranges, func(a, b pidRange) int { return a.first - b.first })
		end := reservedPIDs
		for _, r := range ranges {
			require.GreaterOrEqual(t, r.first, end)
			end = r.first + r.size
		}
		require.LessOrEqual(t, end, limit)
	}
}

func TestAnOrderChangesOnlyWithTheLeaseAndIsNeverLate(t *testing.T) {
	began := clock.Reading{Boot: time.Hour, Raw: time.Minute}
	sent := order{}.update(began, 9*time.Second, false)
	now := began.Add(time.Second)
	for name, c := range map[string]struct {
		now                clock.Reading
		remaining          time.Duration
		terminate, changes bool
	}{
		"the same lease":          {now: now, remaining: 8 * time.Second},
		"read a little later":     {now: now, remaining: 8*time.Second - 50*time.Microsecond},
		"read a little earlier":   {now: now, remaining: 8*time.Second + 50*time.Microsecond},
		"a slewed clock":          {now: clock.Reading{Boot: now.Boot - 80*time.Millisecond, Raw: now.Raw}, remaining: 8 * time.Second},
		"a renewal":               {now: now, remaining: 9 * time.Second, changes: true},
		"a slightly shorter time": {now: now, remaining: 8*time.Second - orderSlack - 1, changes: true},
		"a lost shard":            {now: now, remaining: -time.Second, changes: true},
		"a stop":                  {now: now, remaining: 8 * time.Second, terminate: true, changes: true},
	} {
		next := sent.update(c.now, c.remaining, c.terminate)
		require.Equal(t, c.changes, next != sent, name)
		require.Equal(t, c.terminate, next.Terminate, name)
		require.LessOrEqual(t, -clock.MaxElapsed(next.Deadline, c.now), c.remaining, name)
	}
}
