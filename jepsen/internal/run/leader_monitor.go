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
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// state is a sample of the servers' status, stored as a line of states.jsonl.
type state struct {
	At     int64             `json:"at"`
	Leader string            `json:"leader"`
	Term   uint64            `json:"term"`
	Server string            `json:"server"`
	Last   map[string]uint64 `json:"applied"`
}

// leaderMonitor polls the servers for the leader and their applied indexes, and signals new terms.
type leaderMonitor struct {
	observer *observer

	mu      sync.Mutex
	now     state
	contact map[string]bool // servers that are, or are in contact with, the leader
	changed chan struct{}   // closed at a new term
	states  []state
}

func newLeaderMonitor(o *observer) *leaderMonitor {
	return &leaderMonitor{observer: o, changed: make(chan struct{})}
}

// run polls until ctx is done.
func (m *leaderMonitor) run(ctx context.Context) {
	sleep.Repeat(ctx, 50*time.Millisecond, func() { m.poll(ctx) })
}

// poll samples every server. If two claim leadership, the higher term wins.
func (m *leaderMonitor) poll(ctx context.Context) {
	var mu sync.Mutex
	s, contact := state{Last: map[string]uint64{}}, map[string]bool{}
	m.observer.each(ctx, func(ctx context.Context, i int, cc *grpc.ClientConn) {
		response, err := weirv1.NewClusterClient(cc).GetServerStatus(ctx, &weirv1.GetServerStatusRequest{})
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		name := m.observer.links.Server(i).ID
		s.Last[name], contact[name] = m.observer.position(response.GetAppliedIndex()), response.GetInContact()
		if response.GetRole() == weirv1.Role_ROLE_LEADER && response.GetHeader().GetTerm() >= s.Term {
			s.Leader, s.Server, s.Term = name, name, response.GetHeader().GetTerm()
		}
	})
	s.At = history.Now()
	m.note(s, contact)
}

// inContact reports whether a server was the leader or in contact with it at the last poll.
func (m *leaderMonitor) inContact(_ context.Context, server string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.contact[server]
}

func (m *leaderMonitor) note(s state, contact map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.contact = contact
	if s.Leader == m.now.Leader && maps.Equal(s.Last, m.now.Last) {
		return
	}
	if s.Term > m.now.Term {
		close(m.changed)
		m.changed = make(chan struct{})
	}
	s.Term = max(s.Term, m.now.Term)
	m.now = s
	m.states = append(m.states, s)
}

// leader returns the leader at the last poll, or "".
func (m *leaderMonitor) leader(context.Context) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.Leader
}

// newTerm waits for a new term. It returns false if ctx is done first.
func (m *leaderMonitor) newTerm(ctx context.Context) bool {
	m.mu.Lock()
	changed := m.changed
	m.mu.Unlock()
	select {
	case <-ctx.Done():
		return false
	case <-changed:
		return true
	}
}

// appliedAt returns when an entry was first seen applied on any server, or 0 if it was not.
func (m *leaderMonitor) appliedAt(index uint64) int64 {
	index = m.observer.position(index)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.states {
		for _, applied := range s.Last {
			if index != 0 && applied >= index {
				return s.At
			}
		}
	}
	return 0
}

// save writes the samples to path.
func (m *leaderMonitor) save(path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return jsonfile.WriteLines(path, m.states)
}
