package worker

import (
	"slices"
	"strings"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// maxNotes keeps the words within the limit of [fsm.Notes].
const maxNotes = 16

// Notes holds what an owner has seen at its databases. If the owner fails, the shard's next owner begins with the same notes.
type Notes struct {
	mu    sync.Mutex
	words []string // the latest first
}

// Notes returns the notes of this ownership.
func (s *Shard) Notes() *Notes { return &s.notes }

// Get returns nothing for an unknown key.
func (n *Notes) Get(key string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, word := range n.words {
		if value, found := strings.CutPrefix(word, key+"="); found {
			return value
		}
	}
	return ""
}

// Set drops the oldest note if there are too many.
func (n *Notes) Set(key, value string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	others := slices.DeleteFunc(n.words, func(word string) bool { return strings.HasPrefix(word, key+"=") })
	n.words = slices.Insert(others[:min(len(others), maxNotes-1)], 0, key+"="+value)
}

func (n *Notes) all() fsm.Notes {
	n.mu.Lock()
	defer n.mu.Unlock()
	return fsm.Notes(strings.Join(n.words, " "))
}
