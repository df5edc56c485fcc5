package worker

import (
	"slices"
	"strings"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// maxNotes keeps the words within the limit of [fsm.Notes].
const maxNotes = 16

// notes holds what the shard's owners have seen at their databases. The cluster hands it to the next owner.
type notes struct {
	mu   sync.Mutex
	list []note // the latest first
	// running is for heartbeats. It is empty until this owner has added to the notes that it was given.
	running fsm.Notes
}

// note has two values, because the cluster cannot record each commit. One is for the final report, and the other must hold until then.
type note struct{ key, final, running string }

func (n *notes) inherit(given fsm.Notes) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for word := range strings.FieldsSeq(string(given)) {
		key, value, _ := strings.Cut(word, "=")
		n.list = append(n.list, note{key, value, value})
	}
}

// Note returns the final value of a note, or nothing for an unknown key.
func (s *Shard) Note(key string) string {
	s.notes.mu.Lock()
	defer s.notes.mu.Unlock()
	for _, n := range s.notes.list {
		if n.key == key {
			return n.final
		}
	}
	return ""
}

// SetNote gives the next owner the value final, or running if this one sends no final report. Each change of running costs a log entry.
func (s *Shard) SetNote(key, final, running string) {
	if s.notes.set(note{key, final, running}) {
		s.placement.MarkUrgent()
	}
}

// set drops the oldest note if there are too many. It reports whether heartbeats have news.
func (n *notes) set(latest note) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	isNews := !slices.ContainsFunc(n.list, func(old note) bool { return old.key == latest.key && old.running == latest.running })
	others := slices.DeleteFunc(n.list, func(old note) bool { return old.key == latest.key })
	n.list = slices.Insert(others[:min(len(others), maxNotes-1)], 0, latest)
	if isNews {
		n.running = n.words(func(of note) string { return of.running })
	}
	return isNews
}

func (n *notes) forHeartbeat() fsm.Notes {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running
}

func (n *notes) forFinalReport() fsm.Notes {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.words(func(of note) string { return of.final })
}

func (n *notes) words(value func(note) string) fsm.Notes {
	words := make([]string, len(n.list))
	for i, of := range n.list {
		words[i] = of.key + "=" + value(of)
	}
	return fsm.Notes(strings.Join(words, " "))
}
