package show

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

func TestAGroupWithoutAWorkingShardComesFirst(t *testing.T) {
	const action, warning = weirv1.Severity_SEVERITY_ACTION_REQUIRED, weirv1.Severity_SEVERITY_WARNING
	s := StatusOf(&StatusInput{
		Groups: []*weirv1.Group{{Name: "most", Health: "degraded"}, {Name: "none", Health: "stalled"}, {Name: "stuck", Health: "stalled"}},
		Concerns: &weirv1.ListConcernsResponse{Concerns: []*weirv1.Concern{
			{Severity: action, Reason: "SERVER_FENCED"},
			{Severity: action, Reason: "SHARD_PARKED", Group: "most"},
			{Severity: action, Reason: "DISK_SPACE_LOW"},
			{Severity: action, Reason: "SERVER_CLOCK_SKEW"},
			{Severity: action, Reason: "NO_WORKER", Group: "none"},
			{Severity: action, Reason: "WORKERS_REJECTED", Group: "none"},
			{Severity: action, Reason: "WORKERS_WITHOUT_GROUP", Group: "removed"},
			{Severity: warning, Reason: "SERVER_DISK_SLOW"},
			{Severity: warning, Reason: "SHARD_STALLED", Group: "stuck"},
		}},
	})
	var reasons []string
	for i := range s.Concerns {
		reasons = append(reasons, s.Concerns[i].Reason)
	}
	require.Equal(t, []string{
		"SERVER_FENCED", "NO_WORKER", "WORKERS_WITHOUT_GROUP", "SERVER_CLOCK_SKEW", "DISK_SPACE_LOW",
		"SHARD_STALLED", "WORKERS_REJECTED", "SHARD_PARKED", "SERVER_DISK_SLOW",
	}, reasons)
}

func TestAClusterThatLostItsOnlyGroupIsNotCalledNew(t *testing.T) {
	in := &StatusInput{Concerns: &weirv1.ListConcernsResponse{}}
	require.Contains(t, fmt.Sprint(StatusOf(in).Sections(5)), "no work yet")
	in.Concerns.Concerns = []*weirv1.Concern{{Reason: "WORKERS_WITHOUT_GROUP", Group: "removed"}}
	require.NotRegexp(t, "no work yet|Agents", fmt.Sprint(StatusOf(in).Sections(5)))
}

func TestTheLinesOfAnErrorAreJoined(t *testing.T) {
	c := Concern{Cause: "failed to connect:\n\t127.0.0.1:5432: dial error\nWarning: forged"}
	require.Contains(t, c.Lines(), `  Cause:     failed to connect: 127.0.0.1:5432: dial error\nWarning: forged`)
}
