package checker

import (
	"cmp"
	"maps"
	"slices"
)

// WatchObservation records that a watcher saw the end of a placement. Index is the log index of the state that it read, and Seq
// is the cluster-wide sequence number of the history record.
type WatchObservation struct {
	Watcher    string `json:"watcher"`
	At         int64  `json:"at"`
	Index      uint64 `json:"index"`
	Dispatcher uint64 `json:"dispatcher"`
	Seq        uint64 `json:"seq"`
	Epoch      uint64 `json:"epoch"`
	Node       string `json:"node"`
	Ended      uint64 `json:"ended"`
	Reason     string `json:"reason,omitempty"`
}

// sameChange reports whether both observations describe the same placement.
func (w *WatchObservation) sameChange(o *WatchObservation) bool {
	return w.Seq == o.Seq && w.Epoch == o.Epoch && w.Node == o.Node && w.Ended == o.Ended && w.Reason == o.Reason
}

// Watches checks that every watcher saw each ownership change in the cluster's final history exactly once and in order.
func Watches(seen, final []WatchObservation) *Report {
	r := &Report{Check: "every watcher sees every change, once and in order"}
	type follower struct {
		watcher    string
		dispatcher uint64
	}
	want := map[uint64][]WatchObservation{}
	for _, s := range final {
		want[s.Dispatcher] = append(want[s.Dispatcher], s)
	}
	got := map[follower][]WatchObservation{}
	for _, s := range seen {
		at := follower{s.Watcher, s.Dispatcher}
		got[at] = append(got[at], s)
	}
	watchers := map[string]bool{}
	for _, s := range seen {
		watchers[s.Watcher] = true
	}
	for _, watcher := range slices.Sorted(maps.Keys(watchers)) {
		for d, changes := range want {
			slices.SortFunc(changes, func(a, b WatchObservation) int { return cmp.Compare(a.Seq, b.Seq) })
			r.Looked += len(changes)
			compareWatch(r, watcher, d, got[follower{watcher, d}], changes)
		}
	}
	r.figure("watchers", int64(len(watchers)))
	r.figure("changes of owner", int64(len(final)))
	return r
}

// compareWatch reports the first difference between a watcher's observations and a dispatcher's history.
func compareWatch(r *Report, watcher string, d uint64, got, want []WatchObservation) {
	for i := range max(len(got), len(want)) {
		switch {
		case i >= len(got):
			r.violate("%s never saw that dispatcher %d left %s at entry %d", watcher, d, want[i].Node, want[i].Ended)
		case i >= len(want):
			r.violateAt(got[i].At, "%s saw that dispatcher %d left %s at entry %d, which is a duplicate or did not happen",
				watcher, d, got[i].Node, got[i].Ended)
		case !got[i].sameChange(&want[i]):
			r.violateAt(got[i].At, "%s saw that dispatcher %d left %s at entry %d, when %s at entry %d was next",
				watcher, d, got[i].Node, got[i].Ended, want[i].Node, want[i].Ended)
		default:
			continue
		}
		return
	}
}
