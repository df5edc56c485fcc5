package dispatcher

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/advice"
)

func TestAReplayIsAStallUntilItEnds(t *testing.T) {
	var a activity
	a.suspect(time.Second, ReasonSinkWentBack, advice.Sayf("why"))
	a.opened(2*time.Second, emptyReader{})
	a.write(3*time.Second, 0, nil)
	a.done(4 * time.Second)
	report := a.report(5 * time.Second)
	require.Equal(t, ReasonSinkWentBack, report.StallReason, "successful writes do not make the sink complete")
	require.EqualValues(t, 4000, report.LagMS)
	a.trust(6 * time.Second)
	require.Empty(t, a.report(7*time.Second).StallReason)
}
