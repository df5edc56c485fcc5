package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// observer polls the cluster for its leader, placements, finished operators and state hashes.
type observer struct {
	harness *harness
	links   *caller.Links
	view    *workload.ClusterView

	mu        sync.Mutex
	operators map[uint64]checker.Operator
	hashes    []checker.Hash
	// restores convert the log indexes that the observer records into positions; see [history.Restores].
	restores history.Restores
}

func (o *observer) restored(r history.Restore) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.restores = append(o.restores, r)
}

func (o *observer) timeline() history.Restores {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.restores
}

// position maps a log index that was just observed to its position.
func (o *observer) position(index uint64) uint64 { return o.timeline().Position(history.Now(), index) }

func newObserver(h *harness, view *workload.ClusterView) (*observer, error) {
	links, err := h.controlLinks()
	if err != nil {
		return nil, err
	}
	return &observer{harness: h, links: links, view: view, operators: map[uint64]checker.Operator{}}, nil
}

// run polls until ctx is done. Errors are ignored, because the next poll retries.
func (o *observer) run(ctx context.Context) {
	var wait sync.WaitGroup
	every := func(d time.Duration, poll func()) { wait.Go(func() { sleep.Repeat(ctx, d, poll) }) }
	every(200*time.Millisecond, func() { _ = o.pollDispatchers(ctx) })
	every(time.Second, func() { _ = o.pollOperators(ctx, weirv1.OperatorState_OPERATOR_STATE_FINISHED) })
	every(250*time.Millisecond, func() { o.compareHashes(ctx) })
	wait.Wait()
}

// dispatchers lists all dispatchers.
func (o *observer) dispatchers(ctx context.Context) ([]*weirv1.Dispatcher, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var list []*weirv1.Dispatcher
	for d, err := range o.harness.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{PageSize: 500, Changefeed: o.harness.config.Group}) {
		if err != nil {
			return nil, err
		}
		list = append(list, d)
	}
	return list, nil
}

func (o *observer) pollDispatchers(ctx context.Context) error {
	list, err := o.dispatchers(ctx)
	if err != nil {
		return err
	}
	var known []workload.DispatcherInfo
	for _, d := range list {
		known = append(known, workload.DispatcherInfo{ID: d.GetId(), Owner: d.GetNode()})
	}
	o.view.SetDispatchers(known)
	return nil
}

// pollOperators records the operators in a state. The cluster lists finished ones newest first, so the listing stops once it
// has reached operators that are already known.
func (o *observer) pollOperators(ctx context.Context, state weirv1.OperatorState) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	known := 0
	for op, err := range o.harness.admin.Operators(ctx, &weirv1.ListOperatorsRequest{State: state, PageSize: 500}) {
		if err != nil {
			return err
		}
		if o.recordOperator(op) {
			known++
		}
		// Operators can finish between two pages and shift the list. Reading on past the first known one ensures that none is
		// missed.
		if known > 1000 && state == weirv1.OperatorState_OPERATOR_STATE_FINISHED {
			return nil
		}
	}
	return nil
}

// recordOperator records an operator and reports whether it was already known to have finished.
func (o *observer) recordOperator(op *weirv1.Operator) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := history.Now()
	old, there := o.operators[op.GetId()]
	if o.restores.Lost(now, old.Ended) { // it was running in the restored state, and has ended a second time
		return true
	}
	o.operators[op.GetId()] = checker.Operator{
		ID: op.GetId(), Kind: enumName(op.GetKind().String(), "OPERATOR_KIND_"), Dispatcher: op.GetDispatcher(), To: op.GetTo(), By: op.GetBy(),
		Since: o.restores.Position(now, op.GetSince()), Ended: o.restores.Position(now, op.GetEnded()),
		Result: enumName(op.GetResult().String(), "OPERATOR_RESULT_"),
	}
	return there && old.Ended != 0
}

func enumName(name, prefix string) string { return strings.ToLower(strings.TrimPrefix(name, prefix)) }

// each calls request for all servers concurrently, with a short timeout.
func (o *observer) each(ctx context.Context, request func(ctx context.Context, i int, cc *grpc.ClientConn)) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var wait sync.WaitGroup
	for i := range o.links.Count() {
		wait.Go(func() { request(ctx, i, o.links.Conn(i)) })
	}
	wait.Wait()
}

// applied returns each server's applied index, and the leader.
func (o *observer) applied(ctx context.Context) (applied map[int]uint64, leader string) {
	var mu sync.Mutex
	applied = map[int]uint64{}
	var newest uint64 // if two servers claim leadership, the higher applied index wins
	o.each(ctx, func(ctx context.Context, i int, cc *grpc.ClientConn) {
		s, err := weirv1.NewClusterClient(cc).GetServerStatus(ctx, &weirv1.GetServerStatusRequest{})
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		applied[i] = s.GetAppliedIndex()
		if s.GetRole() == weirv1.Role_ROLE_LEADER && s.GetAppliedIndex() >= newest {
			leader, newest = o.links.Server(i).ID, s.GetAppliedIndex()
		}
	})
	return applied, leader
}

// leader returns the current leader, or "".
func (o *observer) leader(ctx context.Context) string {
	_, leader := o.applied(ctx)
	return leader
}

// compareHashes asks every server for its state hash at the newest index that all have applied.
func (o *observer) compareHashes(ctx context.Context) {
	applied, _ := o.applied(ctx)
	if len(applied) < len(o.harness.servers) {
		return
	}
	o.hashesAt(ctx, slices.Min(slices.Collect(maps.Values(applied))))
}

// hashesAt notes every server's state hash at an index.
func (o *observer) hashesAt(ctx context.Context, index uint64) {
	o.each(ctx, func(ctx context.Context, i int, cc *grpc.ClientConn) {
		incarnation := len(o.harness.cluster.Machines()[i].Incarnations())
		h, err := weirv1.NewClusterClient(cc).HashAt(ctx, &weirv1.HashAtRequest{Index: index})
		if err != nil || len(o.harness.cluster.Machines()[i].Incarnations()) != incarnation {
			return
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.hashes = append(o.hashes, checker.Hash{
			Server: o.links.Server(i).ID, Life: incarnation, Index: o.restores.Position(history.Now(), index),
			A: h.GetHash().GetA(), B: h.GetHash().GetB(), At: history.Now(),
		})
	})
}

// samples copies the hashes so far.
func (o *observer) samples() []checker.Hash {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.hashes)
}

// listed copies the operators so far.
func (o *observer) listed() []checker.Operator {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.operators))
}

// last takes the final sample of operators and hashes.
func (o *observer) last(ctx context.Context) error {
	for _, state := range []weirv1.OperatorState{weirv1.OperatorState_OPERATOR_STATE_FINISHED, weirv1.OperatorState_OPERATOR_STATE_RUNNING} {
		if err := o.pollOperators(ctx, state); err != nil {
			return fmt.Errorf("list operators: %w", err)
		}
	}
	o.compareHashes(ctx)
	return nil
}

// save writes the observations to the run directory.
func (o *observer) save() error {
	return errors.Join(
		jsonfile.Write(o.harness.path("operators.json"), o.listed()),
		jsonfile.Write(o.harness.path("hashes.json"), o.samples()),
	)
}
