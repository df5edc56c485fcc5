package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

func TestTimeRanges(t *testing.T) {
	now := time.Date(2026, 3, 10, 9, 0, 0, 0, time.FixedZone("CET", 3600))
	for _, c := range [][3]string{
		{"", "", "09 09:00:00 to 10 09:00:00"},
		{"2h", "", "10 07:00:00 to 10 09:00:00"},
		{"3d", "03:10", "07 09:00:00 to 10 03:10:59"},
		{"3:10", "03:10", "10 03:10:00 to 10 03:10:59"},
		{"23:50", "00:10:30", "09 23:50:00 to 10 00:10:30"},
		{"08:50", "09:10", "10 08:50:00 to 10 09:10:59"},
		{"yesterday 03:10", "03:20", "09 03:10:00 to 09 03:20:59"},
		{"2026-03-01", "2026-03-01", "01 00:00:00 to 01 23:59:59"},
		{"2026-03-01T03:10", "2026-03-01T03:10:00Z", "01 03:10:00 to 01 04:10:00"},
		{"", "2d", "07 09:00:00 to 08 09:00:00"},
	} {
		since, until, err := parseTimeRange(c[0], c[1], now)
		require.NoError(t, err, c)
		require.Equal(t, c[2], since.Format("02 15:04:05 to ")+until.In(now.Location()).Format("02 15:04:05"), c)
	}
	for _, c := range [][2]string{{"2", ""}, {"-2h", ""}, {"25:00", ""}, {"999999d", ""}, {"2026-02-30", ""}, {"", "today x"}, {"1h", "2h"}} {
		_, _, err := parseTimeRange(c[0], c[1], now)
		require.Error(t, err, c)
		require.Equal(t, 2, call.ExitCode(err), c)
	}
}
