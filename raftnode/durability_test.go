package raftnode_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

// randomFaults is one schedule of disk faults, partitions, crashes, transfers and removals.
type randomFaults struct {
	*testing.T
	size    int
	cluster atomic.Pointer[raftnodetest.Cluster] // set while faults are injected
	// voters is a lower bound: it falls before a removal is proposed.
	voters         atomic.Int64
	applies, reads atomic.Int64
	clients        sync.WaitGroup

	mu           sync.Mutex
	random       *rand.Rand
	acknowledged uint64
}

func (f *randomFaults) below(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.random.IntN(n)
}

func (f *randomFaults) upTo(milliseconds int) time.Duration {
	return time.Duration(f.below(milliseconds*1000)) * time.Microsecond
}

func (f *randomFaults) anyServer() fsm.ServerID {
	return fsm.ServerID(fmt.Sprint("s", 1+f.below(f.size)))
}

// acknowledge records an index that a client has seen, and returns the highest so far.
func (f *randomFaults) acknowledge(index uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.acknowledged = max(f.acknowledged, index)
	return f.acknowledged
}

func (f *randomFaults) configure(cfg *raftnode.Config) {
	cfg.Faults = &raftnode.FaultHooks{
		StoreLogs: f.storeLogs,
		Apply:     func(index uint64) { f.checkDurable(cfg.ID, index) },
		// A leader that is isolated during a transfer still believes that it leads after its successor has committed.
		Answered: func(_ fsm.ServerID, rpc raftnode.RPC) error {
			if c := f.cluster.Load(); c != nil && rpc == raftnode.RPCTimeoutNow && f.below(3) > 0 {
				c.Isolate(cfg.ID)
			}
			return nil
		},
	}
}

func (f *randomFaults) storeLogs(_, _ uint64) error {
	switch chance := f.below(1000); {
	case f.cluster.Load() == nil || chance >= 24:
		time.Sleep(f.upTo(5))
	case chance < 20:
		time.Sleep(f.upTo(1500))
	case chance < 23:
		time.Sleep(f.upTo(200))
		return errors.New("EIO")
	default:
		time.Sleep(raftnode.DefaultStoreDeadline + time.Second)
	}
	return nil
}

func (f *randomFaults) checkDurable(id fsm.ServerID, index uint64) {
	c := f.cluster.Load()
	if c == nil {
		return
	}
	var own raft.Log
	if c.Server(id).Logs().GetLog(index, &own) != nil {
		f.Errorf("%s applies entry %d before storing it", id, index)
		return
	}
	copies := int64(0)
	for _, s := range c.Servers() {
		var l raft.Log
		if s.Logs().GetLog(index, &l) == nil && l.Term == own.Term {
			copies++
		}
	}
	assert.Greater(f, 2*copies, f.voters.Load(), "%s applies entry %d, which is on %d disks", id, index, copies)
	f.applies.Add(1)
}

func (f *randomFaults) write(ctx context.Context, s *raftnodetest.Server) {
	time.Sleep(20*time.Millisecond + f.upTo(60))
	if node := s.Node(); node != nil {
		if verdicts, err := node.Propose(ctx, tick()); err == nil {
			f.acknowledge(verdicts[0].Index)
		}
	}
}

func (f *randomFaults) read(ctx context.Context, c *raftnodetest.Cluster, s *raftnodetest.Server) {
	time.Sleep(5*time.Millisecond + f.upTo(30))
	floor := f.acknowledge(0)
	for _, other := range c.Servers() {
		if node := other.Node(); node != nil {
			floor = max(floor, node.AppliedIndex())
		}
	}
	node := s.Node()
	if node == nil {
		return
	}
	view, err := node.Read(ctx)
	if err != nil {
		return
	}
	f.reads.Add(1)
	for i := view.Meta().Index + 1; i <= floor; i++ {
		var l raft.Log // a configuration entry advances the applied index, but not the state's
		if s.Logs().GetLog(i, &l) != nil || l.Type != raft.LogConfiguration {
			f.Errorf("%s served a read at entry %d, after entry %d was applied", s.ID, view.Meta().Index, floor)
			return
		}
	}
}

func (f *randomFaults) inject(ctx context.Context, c *raftnodetest.Cluster, removals bool) {
	switch f.below(9) {
	case 0:
		c.Isolate(f.anyServer())
	case 1:
		c.CutOneWay(f.anyServer(), f.anyServer())
	case 2:
		c.Delay(f.anyServer(), f.anyServer(), f.upTo(900))
	case 3:
		_ = c.Crash(f.anyServer())
	case 4, 5:
		to := f.anyServer()
		for _, s := range c.Running() {
			node := s.Node()
			f.clients.Go(func() { _, _ = node.TransferLeadership(ctx, to) })
		}
	case 6:
		if removals {
			f.remove(ctx, c, f.anyServer())
		}
	default:
		healAndRestart(c)
	}
}

func (f *randomFaults) remove(ctx context.Context, c *raftnodetest.Cluster, id fsm.ServerID) {
	for _, s := range c.Running() {
		if node := s.Node(); node.Leadership().Leading && node.CheckRemoval(ctx, id) == nil && f.voters.Load() > 1 {
			f.voters.Add(-1)
			_, _ = node.Propose(ctx, fsm.Proposal{Command: &fsm.RemoveServer{Server: id}})
		}
	}
}

func healAndRestart(c *raftnodetest.Cluster) {
	c.Heal()
	for _, s := range c.Running() {
		select {
		case <-s.Node().Fault():
			_ = c.Crash(s.ID)
		default:
		}
	}
	for _, s := range c.Servers() {
		c.Restart(s.ID)
	}
}

func (f *randomFaults) run(removals bool) {
	f.voters.Store(int64(f.size))
	c := raftnodetest.New(f.T, raftnodetest.Options{Servers: f.size, Configure: f.configure})
	c.Ready()
	time.Sleep(2 * time.Second)
	f.cluster.Store(c)
	ctx, cancel := context.WithCancel(f.Context())
	repeat := func(do func()) {
		f.clients.Go(func() {
			for ctx.Err() == nil {
				do()
			}
		})
	}
	for _, s := range c.Servers() {
		repeat(func() { f.write(ctx, s) })
		repeat(func() { f.read(ctx, c, s) })
	}
	for range 30 {
		f.inject(ctx, c, removals)
		time.Sleep(f.upTo(1200))
	}
	cancel()
	f.clients.Wait()
	f.cluster.Store(nil)
	c.Heal()
	time.Sleep(10 * time.Second)
	c.Stop()
	time.Sleep(10 * time.Second) // for the hung writes
}

// The overlap of writes (overlap.go) and the quorum check (quorum.go) depend on how the library counts acknowledgements.
func TestRandomFaults_applied_entries_are_on_a_majority_and_reads_are_current(t *testing.T) {
	var applies, reads int64
	for i := range uint64(testflag.Runs(8)) {
		seed := testflag.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &randomFaults{T: t, size: 3 + 2*int(seed%2), random: rand.New(rand.NewPCG(seed, 1))}
				f.run(seed%4 >= 2)
				applies += f.applies.Load()
				reads += f.reads.Load()
			})
		})
	}
	t.Logf("checked %d applies and %d reads", applies, reads)
	require.Positive(t, applies)
	require.Positive(t, reads)
}

func TestCluster_hung_write_does_not_land_after_a_restart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &broken{logs: func() error {
			time.Sleep(time.Minute)
			return nil
		}}
		c := raftnodetest.New(t, raftnodetest.Options{Servers: 1, Configure: b.configure})
		s := c.Ready()
		time.Sleep(time.Second)
		term, hung := s.Node().Leadership().Term, s.Node().AppliedIndex()+1
		b.who.Store(&s.ID)
		require.Error(t, raftnode.Outcome(s.Node().Propose(t.Context(), tick())))
		b.who.Store(nil)
		require.Error(t, c.Crash(s.ID))
		c.Restart(s.ID)
		time.Sleep(2 * time.Minute)
		var entry raft.Log
		require.NoError(t, s.Logs().GetLog(hung, &entry))
		require.Greater(t, entry.Term, term)
	})
}
