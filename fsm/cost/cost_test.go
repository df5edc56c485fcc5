package cost

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

const (
	// Each comparison multiplies the size by growth. Linear cost then grows by about 4, and quadratic cost by 16. The margin is
	// for the depth of trees and for slices and maps that grow in steps.
	growth   = 4
	maxRatio = 6.5
	// maxStatementRatio can be tighter, because statements do not grow in steps.
	maxStatementRatio = 5.5
	// maxCommandBytes is raftnode.MaxCommandBytes; fsm must not import raftnode.
	maxCommandBytes = 512 << 10
)

func scalable() []workload {
	return slices.DeleteFunc(workloads(), func(load workload) bool { return load.limit == 0 })
}

func TestEveryCommandHasAWorkload(t *testing.T) {
	covered, scaled := map[fsm.CommandKind]bool{}, map[fsm.CommandKind]bool{}
	for _, load := range workloads() {
		w := newWorld(t)
		command := load.prepare(w, 16)
		w.apply(command)
		require.NoError(t, w.state.CheckInvariants(), load.name)
		covered[command.Kind()] = true
		scaled[command.Kind()] = scaled[command.Kind()] || load.limit > 0
	}
	for kind := fsm.KindBeginTerm; ; kind++ {
		command, known := fsm.NewCommand(kind)
		if !known {
			return
		}
		require.True(t, covered[kind], "%s has no workload", kind)
		require.True(t, scaled[kind] || !hasList(reflect.TypeOf(command).Elem()), "%s has a list, so its workload needs a limit", kind)
	}
}

func hasList(typ reflect.Type) bool {
	if typ.Kind() != reflect.Struct {
		return typ.Kind() == reflect.Slice
	}
	for field := range typ.Fields() {
		if hasList(field.Type) {
			return true
		}
	}
	return false
}

// BenchmarkApply reports the time of each command at its limit, and how many times longer that is than at a quarter of the size.
func BenchmarkApply(b *testing.B) {
	for _, load := range scalable() {
		b.Run(load.name, func(b *testing.B) {
			small, large := newWorld(b), newWorld(b)
			smallCommand, largeCommand := load.prepare(small, load.limit/growth), load.prepare(large, load.limit)
			var smallTime, largeTime time.Duration
			for b.Loop() {
				smallTime += timeOnFork(small, smallCommand)
				largeTime += timeOnFork(large, largeCommand)
			}
			b.ReportMetric(float64(largeTime)/float64(b.N), "ns/op")
			b.ReportMetric(float64(largeTime)/float64(smallTime), "ratio")
			b.ReportMetric(float64(logcodec.Size(fsm.Proposal{Command: largeCommand})), "command-bytes")
		})
	}
}

func timeOnFork(w *world, command fsm.Command) time.Duration {
	fork := &world{tb: w.tb, state: w.state.Fork()}
	began := time.Now()
	fork.apply(command)
	return time.Since(began)
}
