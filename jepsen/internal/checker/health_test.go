package checker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHealthyReplicas(t *testing.T) {
	equal, different := Lines("t", []string{"a"}, []string{"a"}), Lines("u", []string{"a", "b", "c"}, []string{"a"})
	good := Comparison{After: "a kill", Healthy: true, Tables: []*Report{equal}}
	reported := Comparison{After: "sink-replaced", Tables: []*Report{equal, different}}
	silent := Comparison{After: "sink-rollback", At: 7, Healthy: true, Tables: []*Report{equal, different}}

	require.Zero(t, HealthyReplicas([]Comparison{good, reported}).Count)
	require.Zero(t, HealthyReplicas([]Comparison{reported}).Looked, "a run that is never healthy has no data, and fails")
	r := HealthyReplicas([]Comparison{silent, good})
	require.Equal(t, []string{"after sink-rollback, health is ok although 2 rows differ, such as u: row (b) is missing"}, r.Violations)
	require.Equal(t, []int64{7}, r.Instants)
}
