package soak

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
)

func TestEveryProcedureIsPlannedSeveralTimesInTwoHours(t *testing.T) {
	const runs = 45 // of 160 s each, with settling
	for seed := range uint64(2) {
		c, workloads := &Config{Seed: seed}, map[string]*run.Workload{}
		for _, w := range run.Workloads() {
			c.Workloads, workloads[w.Name] = append(c.Workloads, w.Name), w
		}
		p := &progress{runsOf: map[string]int{}, required: map[pairing]int{}}
		plannedBelow := func(n int) (kinds []string) {
			for _, k := range fault.Catalogue() {
				if k.Procedure && p.required[pairing{kind: k.Name}] < n {
					kinds = append(kinds, k.Name)
				}
			}
			return kinds
		}
		for ; p.runs < runs; p.runs++ {
			if p.runs == len(c.Workloads) {
				require.Equal(t, procedureSets(seed)[1], plannedBelow(1), "the first round leaves out one kind of restore")
			}
			next := c.next(p)
			require.False(t, anyKind(next.required, func(k *fault.Kind) bool { return !workloads[next.workload].Allows(k) }), "%+v", next)
			p.count(next.workload, next.required)
		}
		require.Empty(t, plannedBelow(4))
	}
}

func TestASoakFailsIfAProcedureWasTooRare(t *testing.T) {
	c := &Config{Out: io.Discard}
	b := &report.Brief{Setting: run.Setting{Faults: []string{"join"}, Ended: int64(2 * time.Hour)}}
	b.Faults = []fault.Record{{Kind: "join"}, {Kind: "join", Unreal: "not completed"}}
	require.False(t, c.reportProcedures(&report.Many{Runs: []*report.Brief{b}}))
	b.Faults[1].Unreal = ""
	require.True(t, c.reportProcedures(&report.Many{Runs: []*report.Brief{b}}))
}
