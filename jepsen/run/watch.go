package run

import (
	"context"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// state is a sample of the servers' status, stored as a line of states.jsonl.
type state struct {
	At     int64             `json:"at"`
	Leader string            `json:"leader"`
	Term   uint64            `json:"term"`
	Server string            `json:"server"`
	Last   map[string]uint64 `json:"applied"`
}

// watch tracks the leader and the applied indexes, and signals new terms.
type watch struct {
	observer *observer

	mu      sync.Mutex
	now     state
	contact map[string]bool // servers that are, or are in contact with, the leader
	changed chan struct{}   // closed at a new term
	states  []state
}

func newWatch(o *observer) *watch { return &watch{observer: o, changed: make(chan struct{})} }

// run polls until ctx is done.
func (w *watch) run(ctx context.Context) {
	for ctx.Err() == nil {
		w.poll(ctx)
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// poll samples every server. If two claim leadership, the higher term wins.
func (w *watch) poll(ctx context.Context) {
	var mu sync.Mutex
	s, contact := state{Last: map[string]uint64{}}, map[string]bool{}
	w.observer.each(ctx, func(ctx context.Context, i int, cc *grpc.ClientConn) {
		answer, err := weirv1.NewClusterClient(cc).GetServerStatus(ctx, &weirv1.GetServerStatusRequest{})
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		name := w.observer.links.Server(i).ID
		s.Last[name], contact[name] = w.observer.position(answer.GetAppliedIndex()), answer.GetInContact()
		if answer.GetRole() == weirv1.Role_ROLE_LEADER && answer.GetHeader().GetTerm() >= s.Term {
			s.Leader, s.Server, s.Term = name, name, answer.GetHeader().GetTerm()
		}
	})
	s.At = history.Now()
	w.note(s, contact)
}

// inContact reports whether a server was the leader or in contact with it at the last poll.
func (w *watch) inContact(_ context.Context, server string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.contact[server]
}

func (w *watch) note(s state, contact map[string]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.contact = contact
	if s.Leader == w.now.Leader && maps.Equal(s.Last, w.now.Last) {
		return
	}
	if s.Term > w.now.Term {
		close(w.changed)
		w.changed = make(chan struct{})
	}
	s.Term = max(s.Term, w.now.Term)
	w.now = s
	w.states = append(w.states, s)
}

// leader returns the leader at the last poll, or "".
func (w *watch) leader(context.Context) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now.Leader
}

// newTerm waits for a new term. It returns false if ctx is done first.
func (w *watch) newTerm(ctx context.Context) bool {
	w.mu.Lock()
	changed := w.changed
	w.mu.Unlock()
	select {
	case <-ctx.Done():
		return false
	case <-changed:
		return true
	}
}

// at is when an entry was first seen applied, 0 if it was not.
func (w *watch) at(index uint64) int64 {
	index = w.observer.position(index)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.states {
		for _, applied := range s.Last {
			if index != 0 && applied >= index {
				return s.At
			}
		}
	}
	return 0
}

// save writes the samples to path.
func (w *watch) save(path string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return jsonfile.WriteLines(path, w.states)
}
