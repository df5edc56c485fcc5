package fsm_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// The meaning of Facts.Limit, Have and Want depends on the verdict, so rules must go through the constructors and accessors.
func TestOnlyFactsAndTheCodecUseTheSharedFields(t *testing.T) {
	paths, err := filepath.Glob("*.go")
	require.NoError(t, err)
	require.Contains(t, paths, "facts.go")
	use := regexp.MustCompile(`\.(Limit|Have|Want)\b|\b(Limit|Have|Want):`)
	for _, path := range paths {
		if path == "facts.go" || path == "codec_row.go" || strings.HasSuffix(path, "_test.go") {
			continue
		}
		source, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Empty(t, use.FindAllString(string(source), -1), "%s: add an accessor to facts.go instead", path)
	}
}

func TestAVerdictStoresTheReleasedTextAndDisplaysAClearerOne(t *testing.T) {
	v := newCluster(t, 0).all(&fsm.CreateChangefeed{Name: "unfenced", Source: "source", Sink: "sink"})[0]
	require.Equal(t, "a sink that checks no tokens needs its longest write time", v.Facts.Detail)
	require.Equal(t, "the request is malformed: sink_max_write_ms is required when sink_fenced is false", v.Sentence())
}

func TestAcceptedVerdictsCountWhatTheyStopOrUnpin(t *testing.T) {
	c := newCluster(t, 3)
	c.s.SimulateLevel(fsm.Level4)
	c.runs(1, "n1")
	c.runs(2, "n2")
	require.Equal(t, uint64(2), c.ok(&fsm.PauseChangefeed{Name: "shop"}).Facts.Stopping())

	c.ok(&fsm.PinDispatcher{Dispatcher: 3, Node: "n3"})
	c.expire("n3")
	require.Equal(t, uint64(1), c.ok(&fsm.RemoveNode{Node: "n3"}).Facts.Unpinned())
}
