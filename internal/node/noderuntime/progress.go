package noderuntime

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// A heartbeat describes the node's placements in two ways. Its running sets are complete, because watermarks depend on them, but
// take only one entry per changefeed. Its progress entries describe single placements, for status displays and the scheduler.
// A node can have thousands of those, so each heartbeat carries a selection of the ones that have changed.

const (
	// maxProgress limits the progress entries of a heartbeat.
	maxProgress = 256
	// maxIdleProgress limits the entries in which only the position has changed. The positions of idle dispatchers advance all
	// the time, so without this limit the leader's work would grow with their number.
	maxIdleProgress = 8
)

// MarkProgress notes that the result of [Runner.Progress] has changed, so that one of the next heartbeats carries it. The runner
// must hold neither the incarnation's lock nor one that its Progress method takes.
func (p *Placement) MarkProgress() {
	inc := p.inc
	inc.mu.Lock()
	defer inc.mu.Unlock()
	if _, known := inc.unreported[p.Pair]; !known && inc.active[p.Pair] != nil {
		inc.unreported[p.Pair] = 0
	}
}

// MarkUrgent is like [Placement.MarkProgress], and also sends a heartbeat early. It is for changes of health.
func (p *Placement) MarkUrgent() {
	p.MarkProgress()
	signal(p.inc.urgent)
}

// onlyPositionDiffers reports whether now has no news but its position. A higher StateAgeMS is no news either, because the
// leader extrapolates that age.
func onlyPositionDiffers(sent, now session.Progress) bool {
	sent.Position, sent.StateAgeMS = now.Position, max(sent.StateAgeMS, now.StateAgeMS)
	return sent == now
}

// sendMoreLags sends a heartbeat at once if the acknowledged one had no room for the first lag of some shard. A group's health is unknown
// until the leader has them all. Larger heartbeats would be quicker still, but the servers throttle a group's workers together, so that a
// burst from all of them after an election could delay their leases. Waiting for the ack adapts the rate to what the leader can read.
func (inc *Incarnation) sendMoreLags(acked uint64) {
	if seq := inc.lagsAwait.Load(); seq != 0 && acked >= seq && inc.lagsAwait.CompareAndSwap(seq, 0) {
		signal(inc.due)
	}
}

// progress selects the entries for the next heartbeat, highest lag first. To prevent starvation, each heartbeat that has left an
// entry out counts as one more second of lag. inc.mu must be held.
//
// A blocked runner cannot call MarkProgress, so a change of lag, stall or copy state makes an entry a candidate by itself.
// lagsLeft reports that the first lag of some shard in this session is left out.
func (inc *Incarnation) progress() (out []session.Progress, lagsLeft bool) {
	type ranked struct {
		session.Progress
		rank           int64
		idle, firstLag bool
	}
	all, now := make([]ranked, 0, len(inc.unreported)), inc.node.Elapsed()
	for pair, p := range inc.progressCandidates() {
		s := p.runner.Progress(now)
		s.Dispatcher, s.Epoch = pair.Dispatcher, pair.Epoch
		if inc.node.cfg.Group != "" && !p.hasNews(s) { // a new session marks every shard
			delete(inc.unreported, pair)
			continue
		}
		waited, marked := inc.unreported[pair]
		if !marked && s.LagMS == p.sent.LagMS && s.Copying == p.sent.Copying && s.StallReason == p.sent.StallReason {
			continue
		}
		inc.unreported[pair] = waited
		all = append(all, ranked{s, p.rank(&s, waited), onlyPositionDiffers(p.sent, s), s.HasShardLag && !p.sent.HasShardLag})
	}
	slices.SortFunc(all, func(x, y ranked) int {
		return cmp.Or(cmp.Compare(y.rank, x.rank), cmp.Compare(x.Dispatcher, y.Dispatcher))
	})
	out, idle := make([]session.Progress, 0, min(len(all), maxProgress)), 0
	for i := 0; i < len(all) && len(out) < maxProgress; i++ {
		if all[i].idle {
			idle++
			if idle > maxIdleProgress {
				continue
			}
		}
		out = append(out, all[i].Progress)
		pair := session.Pair{Dispatcher: all[i].Dispatcher, Epoch: all[i].Epoch}
		p := inc.active[pair]
		p.sent, all[i].firstLag = all[i].Progress, false
		p.sentState = p.sentState || hasState(&p.sent)
		delete(inc.unreported, pair)
	}
	for pair := range inc.unreported {
		inc.unreported[pair]++
	}
	return out, slices.ContainsFunc(all, func(r ranked) bool { return r.firstLag })
}

// rank is the priority of an entry that some heartbeats have left out.
func (p *Placement) rank(s *session.Progress, waited int) int64 {
	rank := s.LagMS + int64(waited)*time.Second.Milliseconds()
	if p.inc.node.cfg.Group != "" && (s.StallReason != p.sent.StallReason || s.LongWrite != p.sent.LongWrite) {
		rank += time.Hour.Milliseconds() // health and the scheduler must not wait for the load of thousands of other shards
	}
	return rank
}

// progressCandidates yields the placements whose progress may have changed. A shard's runner marks every change, so idle shards
// add nothing to the cost of a heartbeat. inc.mu must be held.
func (inc *Incarnation) progressCandidates() iter.Seq2[session.Pair, *Placement] {
	if inc.node.cfg.Group == "" {
		return maps.All(inc.active)
	}
	return func(yield func(session.Pair, *Placement) bool) {
		for pair := range inc.unreported {
			if !yield(pair, inc.active[pair]) {
				return
			}
		}
	}
}

// hasNews reports whether a shard's progress may differ from what the leader knows. A leader keeps a stall or a long write across
// sessions, and the heartbeat that ended it may have been lost, so a shard that has ever reported one always has news. Nothing
// acknowledges cursors or notes, so they always count too.
func (p *Placement) hasNews(now session.Progress) bool {
	lagChanged := now.ShardLagMS != p.sent.ShardLagMS || now.HasShardLag != p.sent.HasShardLag
	unacknowledged := now.Cursors != "" || now.Notes != ""
	return lagChanged || now.Rows != p.sent.Rows || now.Idle != p.sent.Idle || hasState(&now) || p.sentState || unacknowledged
}

// hasState reports whether an entry says something that stays in force until another entry withdraws it.
func hasState(p *session.Progress) bool { return p.StallReason != "" || p.LongWrite }

// runningSets returns the hash and the minimum position of each changefeed's running set. A placement whose runner has returned
// counts with its final position until the leader acknowledges its final report. inc.mu must be held.
func (inc *Incarnation) runningSets() []session.RunningSet {
	out := make([]session.RunningSet, 0, len(inc.table.RunningSets))
	for _, feed := range slices.Sorted(maps.Keys(inc.table.RunningSets)) {
		running := inc.table.RunningSets[feed]
		set := session.RunningSet{Changefeed: feed, SetHash: running.Hash}
		first, slowest := true, fsm.DispatcherID(0)
		for pair, e := range running.Members {
			at := e.At
			if p := inc.active[pair]; p != nil {
				at = p.runner.Position()
			}
			if first || at.Less(set.Minimum) {
				set.Minimum, slowest, first = at, pair.Dispatcher, false
			}
		}
		if inc.node.cfg.Group != "" {
			set.Slowest = slowest
		}
		out = append(out, set)
	}
	return out
}
