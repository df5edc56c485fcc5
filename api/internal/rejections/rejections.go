// Package rejections remembers the nodes that servers have turned away. Such a node is in no list and sends no heartbeats, so nothing
// else would show it.
//
// Each server keeps its own rejections in memory. A follower rejects certificates without the leader's knowledge, so the servers also
// exchange summaries in their probes. A rejection ends when the replicated state shows that its node has registered.
package rejections

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

const (
	// memory exceeds the five minutes after which Kubernetes restarts a worker that keeps exiting.
	memory = 10 * time.Minute
	// A transient rejection counts once it has recurred for patience, without a pause of retryGap.
	patience = 15 * time.Second
	retryGap = 40 * time.Second
	// importLasts covers a few missed probes.
	importLasts = 15 * time.Second

	// These bound the memory, the metric's labels and the size of a probe.
	maxGroups   = 1024
	maxNames    = 256
	maxExported = 64
)

// Rejection is one rejected attempt.
type Rejection struct {
	// Group and Node are empty if they are not known.
	Group, Node               string
	Reason, Message, NextStep string
	// Transient marks a reason that ordinarily passes, such as the lease of a restarted worker's predecessor.
	Transient bool
	// Index is that of the server's state at the time.
	Index uint64
}

// Total is the number of rejected attempts since the server's start.
type Total struct {
	Group, Reason string
	Count         uint64
}

// Table is safe for concurrent use. Its zero value is empty.
type Table struct {
	mu       sync.Mutex
	groups   map[string]map[string]*entry // by group and reason
	imported map[fsm.ServerID]peerSummaries
}

type entry struct {
	latest  Rejection
	total   uint64
	waiting map[string]attempts // by node
}

type attempts struct {
	first, last time.Time
	index       uint64
}

type peerSummaries struct {
	at  time.Time
	all []*weirv1.RejectedNodes
}

// Add records a rejection.
func (t *Table) Add(r Rejection, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryOf(r.Group, r.Reason)
	e.latest = r
	e.total++
	a, known := e.waiting[r.Node]
	if !known && len(e.waiting) >= maxNames {
		r.Node = ""
		a = e.waiting[""]
	}
	if e.lapsed(a, now) {
		a.first = now
	}
	a.last, a.index = now, r.Index
	e.waiting[r.Node] = a
}

func (t *Table) entryOf(group, reason string) *entry {
	if t.groups == nil {
		t.groups = map[string]map[string]*entry{}
	}
	if t.groups[group] == nil && len(t.groups) >= maxGroups {
		group = ""
	}
	if t.groups[group] == nil {
		t.groups[group] = map[string]*entry{}
	}
	if t.groups[group][reason] == nil {
		t.groups[group][reason] = &entry{waiting: map[string]attempts{}}
	}
	return t.groups[group][reason]
}

func (e *entry) lapsed(a attempts, now time.Time) bool {
	return now.Sub(a.last) > memory || e.latest.Transient && now.Sub(a.last) > retryGap
}

// summarize returns a group's current rejections at this server. It forgets a group that no longer exists once no worker waits for it,
// because its counters would otherwise remain as time series, and take the place of later groups.
func (t *Table) summarize(view *fsm.View, group string, now time.Time) (all []*weirv1.RejectedNodes) {
	waiting := 0
	for _, e := range t.groups[group] {
		if summary := e.summarize(view, group, now); summary != nil {
			all = append(all, summary)
		}
		waiting += len(e.waiting)
	}
	if _, exists := view.Group(group); !exists && group != "" && waiting == 0 {
		delete(t.groups, group)
	}
	return all
}

// summarize forgets the rejections that have ended, and returns nil if no other counts.
func (e *entry) summarize(view *fsm.View, group string, now time.Time) *weirv1.RejectedNodes {
	var out *weirv1.RejectedNodes
	var named uint32
	for node, a := range e.waiting {
		if e.lapsed(a, now) || registeredAfter(view, group, node, a.index) {
			delete(e.waiting, node)
			continue
		}
		if e.latest.Transient && a.last.Sub(a.first) < patience {
			continue
		}
		if node != "" { // an attempt without a name may be that of a node which is counted already
			named++
		}
		out = merge(out, &weirv1.RejectedNodes{
			Group: group, Reason: e.latest.Reason, Message: e.latest.Message, NextStep: e.latest.NextStep, Node: node, Count: max(named, 1),
			FirstAgeMs: ageMS(a.first, now), LastAgeMs: ageMS(a.last, now),
		})
	}
	return out
}

func ageMS(at, now time.Time) uint64 { return uint64(max(now.Sub(at), 0).Milliseconds()) }

// merge combines two summaries, of which the first may be nil. A node tries every server, so their counts do not add up.
func merge(a, b *weirv1.RejectedNodes) *weirv1.RejectedNodes {
	a = cmp.Or(a, b)
	return &weirv1.RejectedNodes{
		Group: a.GetGroup(), Reason: a.GetReason(), Message: a.GetMessage(), NextStep: a.GetNextStep(),
		Node: max(a.GetNode(), b.GetNode()), Count: max(a.GetCount(), b.GetCount()),
		FirstAgeMs: max(a.GetFirstAgeMs(), b.GetFirstAgeMs()), LastAgeMs: min(a.GetLastAgeMs(), b.GetLastAgeMs()),
	}
}

// registeredAfter takes any worker of the group for a node without a name.
func registeredAfter(view *fsm.View, group, node string, index uint64) bool {
	if node != "" {
		n, _ := view.Node(fsm.NodeName(node))
		return n.RegisteredAt > index
	}
	for n := range view.Workers(group) {
		if n.RegisteredAt > index {
			return true
		}
	}
	return false
}

// Of returns a group's current rejections at all servers, ordered by reason.
func (t *Table) Of(view *fsm.View, group string, now time.Time) []*weirv1.RejectedNodes {
	t.mu.Lock()
	defer t.mu.Unlock()
	byReason := map[string]*weirv1.RejectedNodes{}
	for _, summary := range t.summarize(view, group, now) {
		byReason[summary.GetReason()] = summary
	}
	maps.DeleteFunc(t.imported, func(_ fsm.ServerID, peer peerSummaries) bool { return now.Sub(peer.at) > importLasts })
	for _, peer := range t.imported {
		for _, summary := range peer.all {
			if summary.GetGroup() == group {
				byReason[summary.GetReason()] = merge(byReason[summary.GetReason()], summary)
			}
		}
	}
	return slices.SortedFunc(maps.Values(byReason), func(a, b *weirv1.RejectedNodes) int { return cmp.Compare(a.GetReason(), b.GetReason()) })
}

// Groups returns the groups that may have rejections, in any order and possibly more than once.
func (t *Table) Groups() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	groups := slices.Collect(maps.Keys(t.groups))
	for _, peer := range t.imported {
		for _, summary := range peer.all {
			groups = append(groups, summary.GetGroup())
		}
	}
	return groups
}

// Export returns this server's most recent rejections, for the other servers.
func (t *Table) Export(view *fsm.View, now time.Time) (all []*weirv1.RejectedNodes) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for group := range t.groups {
		all = append(all, t.summarize(view, group, now)...)
	}
	slices.SortFunc(all, func(a, b *weirv1.RejectedNodes) int { return cmp.Compare(a.GetLastAgeMs(), b.GetLastAgeMs()) })
	return all[:min(len(all), maxExported)]
}

// Import replaces what another server has exported.
func (t *Table) Import(from fsm.ServerID, all []*weirv1.RejectedNodes, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.imported == nil {
		t.imported = map[fsm.ServerID]peerSummaries{}
	}
	t.imported[from] = peerSummaries{now, all}
}

// Totals returns this server's counts, in any order.
func (t *Table) Totals() (all []Total) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for group, reasons := range t.groups {
		for reason, e := range reasons {
			all = append(all, Total{group, reason, e.total})
		}
	}
	return all
}
