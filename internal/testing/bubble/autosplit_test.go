package bubble

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

func TestSpansFollowTheLoad(t *testing.T) {
	inBubble(t, 1, 0, nil, func(c *testbed) {
		r := &loadRig{testbed: c, written: map[string]bool{}, replicated: map[string]bool{}}
		ctx, cancel := context.WithCancel(c.t.Context())
		var agents sync.WaitGroup
		defer agents.Wait()
		defer cancel()
		for _, name := range []string{"n1", "n2"} {
			node, err := dispatcher.New(dispatcher.Config{
				Node: fsm.NodeName(name), Dialer: c.Client(name).NodeDialer(), Clock: clock.NewBubble(), Logger: logger(name),
				Sources: func(string) (dispatcher.Source, error) { return r, nil },
				Sinks:   func(string) (dispatcher.Sink, error) { return loadSink{rig: r}, nil },
			})
			require.NoError(c.t, err)
			agents.Go(func() { _ = node.Run(ctx) })
		}
		_, err := c.admin.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
			Name: "f", Source: "in:", Sink: "out:", SinkFenced: true, Tables: []*weirv1.TableSpec{{Schema: "public", Name: "t"}},
		})
		require.NoError(c.t, err)
		r.load(35, 130)
		r.requireOperators(0, 0, "the default policy splits nothing")

		_, err = c.admin.UpgradeCluster(ctx, &weirv1.UpgradeClusterRequest{})
		require.NoError(c.t, err)
		_, err = c.admin.SetPolicy(ctx, &weirv1.SetPolicyRequest{
			Policy:       &weirv1.Policy{SplitRowsPerSecond: new(uint32(110)), MergeRowsPerSecond: new(uint32(25)), LoadWindowMs: new(uint32(10_000))},
			UpdateFields: []string{"split_rows_per_second", "merge_rows_per_second", "load_window_ms"},
		})
		require.NoError(c.t, err)
		r.load(15, 130)
		r.requireOperators(1, 0, "the hot span is split")

		for range 5 {
			r.load(1, 400)
			r.load(7, 0)
		}
		leader := c.Leader()
		leader.Crash()
		leader.Restart()
		r.load(15, 40)
		r.requireOperators(1, 0, "bursts, a new leader and a rate between the thresholds change nothing")

		r.load(25, 10)
		r.requireOperators(1, 1, "the cooled spans are merged")
		r.load(35, 90)
		r.requireOperators(1, 1, "the merged span stays whole below the split threshold")
		require.Equal(c.t, 2, c.Leader().View().DispatcherCount(), "one span and the trigger")

		r.load(2, 0)
		c.AwaitEqualStates()
		r.mu.Lock()
		defer r.mu.Unlock()
		require.True(c.t, maps.Equal(r.written, r.replicated), "%d rows at the source, %d at the sink", len(r.written), len(r.replicated))
	})
}

// loadRig is a source that inserts rows with uniformly distributed keys, and the rows that its sink has received.
type loadRig struct {
	*testbed
	mu                  sync.Mutex
	commits             [][]string // the keys of the transaction at ts i+1
	written, replicated map[string]bool
}

// load commits one transaction per second.
func (r *loadRig) load(seconds, rows int) {
	for range seconds {
		keys := make([]string, rows)
		r.mu.Lock()
		for i := range keys {
			keys[i] = fmt.Sprintf("%016x", r.rand.Uint64())
			r.written[keys[i]] = true
		}
		r.commits = append(r.commits, keys)
		r.mu.Unlock()
		time.Sleep(time.Second)
	}
}

func (r *loadRig) requireOperators(splits, merges int, why string) {
	r.t.Helper()
	finished := map[fsm.OperatorKind]int{}
	for op := range r.Leader().View().FinishedOperators() {
		finished[op.Kind]++
	}
	require.Equal(r.t, []int{splits, merges}, []int{finished[fsm.OpSplit], finished[fsm.OpMerge]}, "%s\n%s", why, r.String())
}

func (r *loadRig) Open(_ context.Context, spec dispatcher.SourceSpec) (dispatcher.Reader, error) {
	return &loadReader{rig: r, spec: spec, ts: spec.Start.TS}, nil
}

type loadReader struct {
	rig  *loadRig
	spec dispatcher.SourceSpec
	ts   uint64
}

func (r *loadReader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		r.rig.mu.Lock()
		unread := r.rig.commits[r.ts:]
		r.rig.mu.Unlock()
		if len(unread) == 0 {
			continue
		}
		r.ts++
		tx := dispatcher.Transaction{Position: fsm.Position{TS: r.ts, Stage: fsm.StageRows}}
		for _, key := range unread[0] {
			if !r.spec.Trigger && r.spec.Span.Contains(key) {
				tx.Changes = append(tx.Changes, dispatcher.Change{Op: dispatcher.OpUpsert, Table: r.spec.Table, Key: key})
			}
		}
		return tx, nil
	}
	return dispatcher.Transaction{}, ctx.Err()
}

func (*loadReader) Close() error { return nil }

// loadSink stores no resume position, so a split or merge that starts too late loses rows.
type loadSink struct {
	dispatcher.SpanWriter
	rig *loadRig
}

func (loadSink) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{Fenced: true}
}

func (s loadSink) Open(context.Context, dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	return s, nil
}

func (loadSink) Claim(_ context.Context, _ dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	return start, allow()
}

func (s loadSink) Write(_ context.Context, b dispatcher.Batch, allow func() error) error {
	if err := allow(); err != nil {
		return err
	}
	s.rig.mu.Lock()
	defer s.rig.mu.Unlock()
	for i := range b.Changes {
		s.rig.replicated[b.Changes[i].Key] = true
	}
	return nil
}

func (loadSink) Close() error { return nil }
