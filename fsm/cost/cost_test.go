package cost

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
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

var atLimit = flag.Bool("cost.limit", false, "also apply every command at its size limit")

func TestAllocationsAreLinearUpToTheSizeLimit(t *testing.T) {
	if !*atLimit {
		t.Skip("too slow for every run; pass -cost.limit")
	}
	allocated := func(t *testing.T, load workload, n int) float64 {
		w := newWorld(t)
		command := load.prepare(w, n)
		require.LessOrEqual(t, logcodec.Size(fsm.Proposal{Command: command}), maxCommandBytes)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.apply(command)
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // collection would take most of the time
	const noise = 64 << 10                            // a few tree nodes, and the runtime's own allocations
	for _, load := range scalable() {
		t.Run(load.name, func(t *testing.T) {
			require.Less(t, allocated(t, load, load.limit), maxRatio*allocated(t, load, load.limit/growth)+noise)
		})
	}
}

// A nested loop need not allocate, so this test counts the statements that Apply executes, with the counters of Go's coverage
// tool. Loops inside the standard library, such as that of slices.Contains, are not counted; BenchmarkApply shows those.
func TestStatementsAreLinear(t *testing.T) {
	if testing.Short() || race {
		t.Skip("builds the package again with coverage counters")
	}
	binary := filepath.Join(t.TempDir(), "cost.test")
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-o", binary, "-covermode=count", "-coverpkg=..,../internal/...").
		CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, load := range scalable() {
		t.Run(load.name, func(t *testing.T) {
			executed := func(n int) float64 {
				return countStatements(t, binary, load, n, true) - countStatements(t, binary, load, n, false)
			}
			n := min(load.limit, 1_000)
			small, large := executed(n/growth), executed(n)
			t.Logf("%.0f statements for %d, %.0f for %d: ratio %.1f", small, n/growth, large, n, large/small)
			require.Positive(t, small)
			require.Less(t, large/small, maxStatementRatio)
		})
	}
}

var (
	childWorkload = flag.String("cost.workload", "", "the workload that TestChild runs")
	childSize     = flag.Int("cost.size", 0, "the size of that workload")
	childApplies  = flag.Bool("cost.apply", false, "apply the command, instead of only preparing it")
)

// countStatements runs a workload in a process of its own, because a test cannot read its own coverage counters.
func countStatements(t *testing.T, binary string, load workload, n int, apply bool) (total float64) {
	path := filepath.Join(t.TempDir(), "profile")
	out, err := exec.CommandContext(t.Context(), binary, "-test.run=^TestChild$", "-test.coverprofile="+path,
		"-cost.workload="+load.name, fmt.Sprint("-cost.size=", n), fmt.Sprint("-cost.apply=", apply)).CombinedOutput()
	require.NoError(t, err, "%s", out)
	profile, err := os.ReadFile(path)
	require.NoError(t, err)
	for line := range strings.Lines(string(profile)) {
		if fields := strings.Fields(line); len(fields) == 3 { // block, statements, executions
			statements, err := strconv.ParseFloat(fields[1], 64)
			require.NoError(t, err)
			executions, err := strconv.ParseFloat(fields[2], 64)
			require.NoError(t, err)
			total += statements * executions
		}
	}
	return total
}

// TestChild is the process that countStatements starts. Without its flags it runs nothing.
func TestChild(t *testing.T) {
	for _, load := range workloads() {
		if load.name != *childWorkload {
			continue
		}
		w := newWorld(t)
		if command := load.prepare(w, *childSize); *childApplies {
			w.apply(command)
		}
	}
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
