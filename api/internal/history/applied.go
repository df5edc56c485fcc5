package history

import (
	"slices"
	"sort"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// The buffers of an appliedLog drop their older half at these sizes.
const (
	maxEntryTimes    = 1 << 15
	maxEventsPerKind = 1 << 10
)

// appliedLog buffers what the state does not retain about recent log entries: their times, and who requested what. Followers
// fill it too, so that a new leader can record the entries whose events were lost with its predecessor.
type appliedLog struct {
	mu         sync.Mutex
	times      entryTimes
	previousMS int64 // time of the last entry
	// events is keyed by command, so that a flood of one command does not displace the others.
	events map[fsm.CommandKind][]appliedEvent
}

// appliedEvent is the event of a command. That of a pin is completed later, because only the state knows the name of a shard.
type appliedEvent struct {
	routedEvent
	pin *fsm.PinDispatcher
}

// entryTimes holds the leader's wall clock at each of a range of log entries, in log order.
type entryTimes []entryTime

type entryTime struct {
	index  uint64
	unixMS int64
}

// from returns the position of the first entry at or after index.
func (t entryTimes) from(index uint64) int {
	return sort.Search(len(t), func(i int) bool { return t[i].index >= index })
}

// of returns false for an entry outside the range, or one that this server has received only as part of a snapshot.
func (t entryTimes) of(index uint64) (unixMS int64, ok bool) {
	if i := t.from(index); i < len(t) && t[i].index == index {
		return t[i].unixMS, true
	}
	return 0, false
}

// Applied notes a log entry. It runs on the goroutine that applies the log, so frequent commands cost only a type switch.
func (r *Recorder) Applied(entry fsm.Entry, verdicts []fsm.Verdict) {
	if r.dir == "" || len(entry.Proposals) == 0 {
		return
	}
	a, unixMS := &r.applied, entry.Proposals[len(entry.Proposals)-1].WallMS
	a.mu.Lock()
	defer a.mu.Unlock()
	a.times = appendBounded(a.times, entryTime{entry.Index, unixMS}, maxEntryTimes)
	for i := range entry.Proposals {
		p, v := &entry.Proposals[i], &verdicts[i]
		if v.Reason != fsm.Accepted || v.Replayed {
			continue
		}
		e := describeCommand(p, &v.Facts, a.previousMS)
		if e.event == nil {
			continue
		}
		e.UnixMs, e.Index = unixMS, entry.Index
		if a.events == nil {
			a.events = map[fsm.CommandKind][]appliedEvent{}
		}
		pin, _ := p.Command.(*fsm.PinDispatcher)
		a.events[p.Command.Kind()] = appendBounded(a.events[p.Command.Kind()], appliedEvent{e, pin}, maxEventsPerKind)
	}
	a.previousMS = unixMS
}

func appendBounded[T any](list []T, item T, limit int) []T {
	if len(list) == limit {
		list = slices.Delete(list, 0, limit/2)
	}
	return append(list, item)
}

// between returns the entries from after+1 to that of the view.
func (a *appliedLog) between(after uint64, view *fsm.View) (times entryTimes, events []routedEvent) {
	through := view.Meta().Index
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, list := range a.events {
		for _, e := range list {
			if after < e.GetIndex() && e.GetIndex() <= through {
				e.describePin(view)
				events = append(events, e.routedEvent)
			}
		}
	}
	return slices.Clone(a.times[a.times.from(after+1):a.times.from(through+1)]), events
}

// forget drops the entries up to an index.
func (a *appliedLog) forget(through uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.times = slices.Delete(a.times, 0, a.times.from(through+1))
	for kind, list := range a.events {
		a.events[kind] = slices.DeleteFunc(list, func(e appliedEvent) bool { return e.GetIndex() <= through })
	}
}
