package traffic

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheKeysOfAnOutageDoNotCountTowardsOneBadKey(t *testing.T) {
	var m Meter
	for i := range 100 {
		m.Fail(fmt.Sprint(i%4), fmt.Sprint("key", i), "the database is down")
	}
	require.EqualValues(t, 3, m.Report().FailingShards)
	for range recentErrors {
		m.Fail("0", "bad", "a panic")
	}
	require.EqualValues(t, 1, m.Report().FailingShards)
	require.EqualValues(t, 1, m.Report().FailingKeys)
}
