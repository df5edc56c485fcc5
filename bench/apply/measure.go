package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// heap is the memory used by dispatchers and by the bounded histories.
type heap struct {
	Built    float64 // bytes per dispatcher, after applying n adds
	Restored float64 // the same after reading a snapshot
	Past     uint64  // total bytes of placement history, finished operators and cached responses at their limits
}

// cost is the total cost of a number of commands.
type cost struct {
	Commands    uint64
	Nanoseconds int64
	Allocations uint64
	Bytes       uint64
}

// per divides a total by the number of commands.
func (c cost) per(total float64) float64 { return total / float64(max(c.Commands, 1)) }

// liveHeap is the heap in use after collection.
func liveHeap() uint64 {
	runtime.GC()
	runtime.GC() // collect what finalizers and sweeping left behind
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// measureHeap builds n dispatchers and measures the heap per dispatcher. The harness's own data is excluded: it shares no
// memory with the state, because commands are encoded and decoded.
func measureHeap(n int, seed uint64) (*fixture, heap, error) {
	var h heap
	w := newFixture(n, seed)
	var snapshot bytes.Buffer
	if err := logcodec.WriteSnapshot(&snapshot, w.state.View()); err != nil {
		return nil, h, fmt.Errorf("write snapshot: %w", err)
	}
	with := liveHeap()
	w.state = nil
	without := liveHeap()
	h.Built = float64(with-without) / float64(n)
	var err error
	w.state, err = logcodec.ReadSnapshot(bytes.NewReader(snapshot.Bytes()))
	if err != nil {
		return nil, h, fmt.Errorf("read snapshot: %w", err)
	}
	h.Restored = float64(liveHeap()-without) / float64(n)
	runtime.KeepAlive(&snapshot) // freeing it would understate Restored
	return w, h, nil
}

// warm fills the bounded histories, so that each later command evicts as much as it adds. The placement history is limited to
// history records. The other histories have their default limits.
func (fx *fixture) warm(history int) {
	fx.setPolicy(func(p *fsm.Policy) { p.KeepHistory = uint32(history) })
	p := fx.state.Meta().Policy
	ended := min(int(p.KeepHistory), len(fx.locations)*int(p.KeepHistoryEach)/2)
	for done := 0; done < max(ended, int(p.KeepOperators)); done += waveSize {
		fx.runWave(buildBatch, func(e fsm.Entry) []fsm.Verdict { return fx.state.Apply(e) })
	}
}

// runWave passes one wave of commands to apply.
func (fx *fixture) runWave(batch int, apply func(fsm.Entry) []fsm.Verdict) {
	sequences := fx.wave()
	for at := range maxSteps {
		for _, e := range fx.round(sequences, at, batch) {
			mustAccept(e, apply(e))
		}
	}
}

// runMeasured runs one wave and calls before and after around each step. Only Apply and, if requested, View run between
// them.
func (fx *fixture) runMeasured(p pace, c *cost, before, after func()) {
	sequences := fx.wave()
	for at := range maxSteps {
		entries := fx.round(sequences, at, p.Batch)
		verdicts := make([][]fsm.Verdict, len(entries))
		before()
		for i := range entries {
			verdicts[i] = fx.state.Apply(entries[i])
			if p.Views > 0 && i%p.Views == 0 {
				_ = fx.state.View()
			}
		}
		after()
		for i, e := range entries {
			mustAccept(e, verdicts[i])
			c.Commands += uint64(len(e.Proposals))
		}
	}
}

// timeRound measures the time of some waves, with garbage collection enabled as in a server.
func (fx *fixture) timeRound(waves int, p pace) cost {
	var c cost
	var start time.Time
	runtime.GC()
	for range waves {
		fx.runMeasured(p, &c,
			func() { start = time.Now() },
			func() { c.Nanoseconds += time.Since(start).Nanoseconds() })
	}
	return c
}

// allocRound counts the allocations of some waves.
func (fx *fixture) allocRound(waves int, p pace) cost {
	var c cost
	var before, after runtime.MemStats
	for range waves {
		fx.runMeasured(p, &c, func() { runtime.ReadMemStats(&before) }, func() {
			runtime.ReadMemStats(&after)
			c.Allocations += after.Mallocs - before.Mallocs
			c.Bytes += after.TotalAlloc - before.TotalAlloc
		})
	}
	return c
}

// instructionRound has Callgrind count the instructions of Apply on this thread, with garbage collection disabled.
func (fx *fixture) instructionRound(waves int, p pace) cost {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	runtime.GC()
	debug.SetGCPercent(-1)
	var tool callgrind
	var c cost
	tool.start()
	defer tool.stop()
	for range waves {
		fx.runMeasured(p, &c, tool.toggle, tool.toggle)
	}
	return c
}

// child is the process for one size. It writes one JSON response for each request.
type child struct {
	in  *json.Decoder
	out *json.Encoder
	w   *fixture
}

// The metrics that a child can measure.
const (
	metricTime         = "time"
	metricAllocations  = "allocations"
	metricInstructions = "instructions"
)

// pace holds the parameters of a round.
type pace struct {
	Batch int // commands per entry
	Views int // entries between views; 0 for none
}

// request asks a child to measure one round.
type request struct {
	What  string // one of the constants above
	Waves int
	Pace  pace
}

// serve builds the state, reports its heap usage, and then handles requests until EOF.
func serve(n int, seed uint64, history int, in io.Reader, out io.Writer) error {
	c := child{in: json.NewDecoder(in), out: json.NewEncoder(out)}
	var h heap
	var err error
	if (callgrind{}).present() {
		c.w = newFixture(n, seed)
	} else {
		c.w, h, err = measureHeap(n, seed)
		if err != nil {
			return err
		}
	}
	before := liveHeap()
	c.w.warm(history)
	after := liveHeap()
	h.Past = after - min(before, after)
	if err := c.out.Encode(h); err != nil {
		return fmt.Errorf("write a response: %w", err)
	}
	for {
		var o request
		if err := c.in.Decode(&o); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		if err := c.out.Encode(c.handle(o)); err != nil {
			return fmt.Errorf("write a response: %w", err)
		}
	}
}

func (c *child) handle(o request) cost {
	switch o.What {
	case metricTime:
		return c.w.timeRound(o.Waves, o.Pace)
	case metricAllocations:
		return c.w.allocRound(o.Waves, o.Pace)
	default:
		return c.w.instructionRound(o.Waves, o.Pace)
	}
}
