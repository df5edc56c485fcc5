package run

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
)

// state is what the servers say of themselves: a line of states.jsonl.
type state struct {
	At     int64             `json:"at"`
	Leader string            `json:"leader"`
	Term   uint64            `json:"term"`
	Server string            `json:"server"`
	Last   map[string]uint64 `json:"applied"`
}

// watch notes who leads and who has applied what, and tells of new terms.
type watch struct {
	observer *observer

	mu      sync.Mutex
	now     state
	contact map[string]bool // who hears a leader, or leads
	changed chan struct{}   // closed at a new term
	states  []state
}

func newWatch(o *observer) *watch { return &watch{observer: o, changed: make(chan struct{})} }

// run looks until the context ends.
func (w *watch) run(ctx context.Context) {
	for ctx.Err() == nil {
		w.look(ctx)
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// look asks every server; of two that think they lead, the one of the later term is right.
func (w *watch) look(ctx context.Context) {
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

// inContact says whether a server heard a leader when last looked, or led.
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

// leader names the server that led when last looked, "" if none did.
func (w *watch) leader(context.Context) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now.Leader
}

// newTerm waits for one.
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

// save writes what was seen.
func (w *watch) save(path string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return writeLines(path, w.states)
}

// writeLines writes a file of JSON lines.
func writeLines[T any](path string, list []T) error {
	file, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	encoder := json.NewEncoder(file)
	for i := range list {
		if err = encoder.Encode(&list[i]); err != nil {
			break
		}
	}
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
