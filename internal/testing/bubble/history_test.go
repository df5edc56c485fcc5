package bubble

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// historyOf returns a server's own copy of the events, one to a line, oldest first.
func (c *testbed) historyOf(h *cluster.Server) string {
	resp, err := h.Plane().API.ListEvents(c.t.Context(), &weirv1.ListEventsRequest{
		Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}, PageSize: 5000,
	})
	require.NoError(c.t, err)
	var text string
	for _, e := range slices.Backward(resp.GetEvents()) {
		text += strings.Join(strings.Fields(e.GetKind()+" "+e.GetReason()+" "+e.GetBy()+" "+e.GetSummary()), " ") + "\n"
	}
	return text
}

func TestHistoryOutlivesLeadersAndRestarts(t *testing.T) {
	tune := func(c *testbed) {
		c.historyDir, c.world.every, c.world.events = t.TempDir(), 250*time.Millisecond, true
	}
	inBubble(t, testflag.Seed(), 2, tune, func(c *testbed) {
		t, feed := c.t, feedName(0)
		(&nemesis{testbed: c}).splitFeed(feed, 2)
		time.Sleep(6 * time.Second)
		c.named("n1").kill()
		time.Sleep(15 * time.Second)

		// The leader dies before it has recorded this request, and stays dead.
		first := c.Leader()
		_, err := c.admin.PauseChangefeed(t.Context(), feed)
		require.NoError(t, err)
		first.Crash()
		c.work("n1")
		time.Sleep(45 * time.Second)
		second := c.Leader()
		recorded := c.historyOf(second)
		for _, once := range []string{
			"request admin Changefeed " + feed + " was created", "request admin Changefeed " + feed + " was paused.",
			"node NODE_EXPIRED Node n1 was lost", "concern NODE_EXPIRED", "resolved NODE_EXPIRED",
		} {
			require.Equal(t, 1, strings.Count(recorded, once), "%s in:\n%s", once, recorded)
		}
		require.Regexp(t, `failed over \d+ dispatchers? from node n1 to node n2`, recorded)
		require.Regexp(t, second.ID+` became the leader in term \d+, after at most`, recorded)
		require.Contains(t, recorded, "schema Changefeed "+feed)
		series, err := c.admin.Series(t.Context(), &weirv1.ListSeriesRequest{
			Names: []string{feed}, SinceUnixMs: c.began.UnixMilli(), UntilUnixMs: c.began.UnixMilli() + 14_000,
		})
		require.NoError(t, err)
		require.Positive(t, slices.Max(series.GetSeries()[0].GetRowsPerSecond()), "as the first leader has measured it")

		// A server that restarts alone has only its files.
		second.Crash()
		last := c.Running()[0]
		last.Crash()
		last.Restart()
		time.Sleep(11 * time.Second)
		require.Equal(t, recorded+"leader SERVER_FENCED Server "+last.ID+" has no contact with a leader.\n", c.historyOf(last))

		// The first leader returns with a damaged file.
		require.NoError(t, os.WriteFile(filepath.Join(c.historyDir, first.ID, "events"), []byte("damaged"), 0o600))
		first.Restart()
		time.Sleep(16 * time.Second)
		require.Contains(t, c.historyOf(first), recorded)
		require.Equal(t, 1, strings.Count(c.historyOf(first), "request admin Changefeed "+feed+" was paused."), "although the log was replayed")
	})
}
