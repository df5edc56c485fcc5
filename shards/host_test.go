package shards

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/labels"
)

func TestOnlyAWorkerWithoutANameDeclaresItsHost(t *testing.T) {
	host, err := os.Hostname()
	require.NoError(t, err)
	own := map[string]string{"zone": "a"}
	require.Equal(t, map[string]string{"zone": "a", "host": hostLabelValue(host)}, Config{Labels: own}.withDefaults().Labels)
	require.Len(t, own, 1, "the caller's map is not changed")
	require.Equal(t, own, Config{Name: "w1", Labels: own}.withDefaults().Labels)
	require.Equal(t, "mine", Config{Labels: map[string]string{"host": "mine"}}.withDefaults().Labels["host"])
}

func TestHostLabelIsAlwaysValid(t *testing.T) {
	require.Equal(t, "db-1.example.com", hostLabelValue("db-1.example.com"))
	seen := map[fsm.Labels]bool{}
	for _, host := range []string{"", "a-b", "a b", "a,b", "Zürich\xff", strings.Repeat("x", 70) + "1", strings.Repeat("x", 70) + "2"} {
		declared, err := labels.FromMap(withHostLabel(nil, host))
		require.NoError(t, err)
		require.False(t, seen[declared], host)
		seen[declared] = true
	}
	full := map[string]string{}
	for i := range fsm.MaxLabels {
		full[strconv.Itoa(i)] = "v"
	}
	require.Equal(t, full, withHostLabel(full, "h"))
}
