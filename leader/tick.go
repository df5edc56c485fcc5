package leader

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A leader may renew a node's lease only if every future leader will allow for the renewal. Otherwise a successor could expire
// the node while it still writes. A node's first renewal in each term therefore goes through the Raft log, in one entry for all
// nodes:
//
//  1. Heartbeats are collected in the fence.Tracker as they arrive.
//  2. Once per period, the leader captures them and proposes a tick that lists their incarnations.
//  3. When the tick has been applied, the leader acknowledges the captured heartbeats, except those of incarnations that the
//     tick has rejected because they have ended. Heartbeats that arrived after the capture wait for the next period.
//
// A deposed leader cannot commit a tick, so it renews no lease. Later renewals need no entry (renewal.go).
// Package fence explains why this is safe. Ticks also advance the state machine's clock (logtime.go).

// byLeader is the Proposal.By of the leader's own commands.
const byLeader = "leader"

// tickBits limits the bitmap of one tick. Incarnations that are further apart get separate ticks in the same entry.
const tickBits = 1 << 16

// tickLoop proposes ticks, with one in flight at a time. If a tick takes longer than a period, the next one covers all
// heartbeats received meanwhile.
func (r *leaderTerm) tickLoop(ctx context.Context) error {
	return r.every(ctx, r.cfg.Timing.Tick, func(ctx context.Context) error {
		now := r.cfg.Clock.Now() // before the capture, because acks carry the time between captures
		view, batch := r.recent(), r.tracker.Capture()
		timeIsDue := r.logTime.advance(view, now)
		inDoubt := r.quorumInDoubt.Swap(false)
		if timeIsDue || inDoubt || len(batch.Incarnations()) > 0 {
			r.tick(ctx, batch, now)
		} else {
			r.noteCommitted(now)
		}
		return nil
	})
}

// tick proposes a batch of heartbeats that was captured at now, and acknowledges those that the verdict accepts.
func (r *leaderTerm) tick(ctx context.Context, batch *fence.Batch, now clock.Reading) {
	ctx, cancel := context.WithTimeout(ctx, r.commitTimeout())
	defer cancel()
	if r.isClosed() {
		return
	}
	verdicts, err := r.cfg.Proposer.ProposeTick(ctx, r.proposals(byLeader, tickCommands(batch.Incarnations(), r.logTime.take()))...)
	if err == nil {
		err = allAccepted(verdicts)
	}
	if err != nil {
		r.counters.ticksLost.Add(1)
		r.quorumInDoubt.Store(true)
		r.excuseDropped(batch, now)
		r.log.Debug("tick not applied, its heartbeats are not acknowledged", "error", err)
		return
	}
	r.counters.ticks.Add(1)
	r.listening.noteDropped(nil)
	r.noteCommitted(now)
	index, rejected := verdicts[0].Index, rejectedIncarnations(verdicts)
	if len(rejected) > 0 {
		r.counters.refusedNames.Add(uint64(len(rejected)))
		r.kick()
	}
	// A tick is accepted only in the state's term. If the state is still in this term, the entry was too.
	view := r.fresh()
	r.release(r.tracker.Release(batch, view.Meta().Term, rejected, now), index, now)
	if r.owns(view) {
		r.tracker.Enroll(batch, index)
	}
}

// excuseDropped keeps the leader from blaming nodes for a tick that it captured at the given time, and has failed to commit.
func (r *leaderTerm) excuseDropped(batch *fence.Batch, captured clock.Reading) {
	now := r.cfg.Clock.Now()
	r.listening.noteDropped(batch.Incarnations())
	r.tracker.Excuse(max(clock.MaxElapsed(captured, now), r.cfg.Timing.Tick), now)
}

func (r *leaderTerm) release(acks []fence.Ack, index uint64, captured clock.Reading) {
	pace := r.fleetPace(r.recent(), r.cfg.Clock.Now())
	for _, a := range acks {
		c := r.peer(fsm.Incarnation(a.Incarnation))
		if c != nil && c.acknowledge(a, index, captured, pace) {
			r.counters.acks.Add(1)
		}
	}
}

// tickCommands packs the elapsed time and sorted incarnations into as few ticks as possible.
func tickCommands(incs []uint64, elapsed time.Duration) []fsm.Command {
	first := &fsm.Tick{ElapsedMS: uint32(min(elapsed.Milliseconds(), fsm.MaxTickMS))}
	commands := []fsm.Command{first}
	for left := elapsed.Milliseconds() - fsm.MaxTickMS; left > 0; left -= fsm.MaxTickMS {
		commands = append(commands, &fsm.Tick{ElapsedMS: uint32(min(left, fsm.MaxTickMS))})
	}
	t := first
	for _, inc := range incs {
		switch {
		case len(t.Bits) == 0:
			t.Base = fsm.Incarnation(inc)
		case inc-uint64(t.Base) >= tickBits:
			t = &fsm.Tick{Base: fsm.Incarnation(inc)}
			commands = append(commands, t)
		}
		bit := inc - uint64(t.Base)
		for uint64(len(t.Bits)) <= bit/8 {
			t.Bits = append(t.Bits, 0)
		}
		t.Bits[bit/8] |= 1 << (bit % 8)
	}
	return commands
}

func allAccepted(verdicts []fsm.Verdict) error {
	if len(verdicts) == 0 {
		return fmt.Errorf("the tick returned no verdict")
	}
	for _, v := range verdicts {
		if !v.OK() {
			return fmt.Errorf("the tick was rejected: %s", v.Reason)
		}
	}
	return nil
}

func rejectedIncarnations(verdicts []fsm.Verdict) []uint64 {
	var out []uint64
	for _, v := range verdicts {
		for _, inc := range v.RefusedNames {
			out = append(out, uint64(inc))
		}
	}
	return out
}

func (r *leaderTerm) noteCommitted(at clock.Reading) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.committed = at
}

// stepDownLoop steps down when a tick has been due for commitTimeout, which leaves a new leader the rest of the leases.
func (r *leaderTerm) stepDownLoop(ctx context.Context) error {
	return r.every(ctx, r.cfg.Timing.Tick, func(context.Context) error {
		r.mu.Lock()
		last := r.committed
		r.mu.Unlock()
		now, limit := r.cfg.Clock.Now(), r.commitTimeout()
		stuck := clock.MaxElapsed(last, now)
		if r.cfg.SinceBulk != nil { // renewals need no tick, so they continue meanwhile
			stuck = min(stuck, r.cfg.SinceBulk())
		}
		if stuck < limit {
			return nil
		}
		r.noteCommitted(now) // retry after another timeout
		r.counters.stepDowns.Add(1)
		reason := fmt.Sprintf("no tick of term %d has been applied here for %v, more than the limit of %v: "+
			"stepping down before the nodes' leases expire", r.term, stuck, limit)
		r.log.Warn(reason)
		r.cfg.StepDown(reason)
		return nil
	})
}
