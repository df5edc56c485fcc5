package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
)

// A worker sends a heartbeat as soon as a stall begins, and does not send the entry again while the stall lasts.
func TestAStallThatIsReportedInItsFirstMillisecondGrowsOlder(t *testing.T) {
	ageAfterAMinute := func(p session.Progress) int64 {
		return progressSample{Progress: p}.asOf(clock.Reading{Boot: time.Minute, Raw: time.Minute}).StateAgeMS
	}
	require.EqualValues(t, 60_000, ageAfterAMinute(session.Progress{StallReason: "SINK_ERROR"}))
	require.EqualValues(t, 60_005, ageAfterAMinute(session.Progress{StateAgeMS: 5}))
	require.Zero(t, ageAfterAMinute(session.Progress{}), "the dispatcher has not opened its source")
}
