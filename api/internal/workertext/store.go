// Package workertext keeps the text that a group's workers send out of the replicated state, and shows it only to those who may
// administer the group.
//
// A worker's error can quote a secret or a customer's data, and it is copied from its report into placement records, operators,
// verdicts, concerns and explanations. Guarding each of those would miss the next one. The text is therefore taken out where it enters
// the leader (intake.go). It stays in a [Store], and the rest of the server handles only a reference such as
//
//	[see the log of worker orders/a, failure 7.68719476741]
//
// Where a response leaves the server, the references are replaced for its caller (show.go). Whatever bypasses that step, such as a
// snapshot, a watch or a log line, has only the reference, which tells a person where to look.
package workertext

import (
	"container/list"
	"regexp"
	"strings"
	"sync"

	"github.com/weir-project/weir/fsm"
)

const (
	// MaxBytes bounds a store.
	MaxBytes = 16 << 20
	// overhead is the memory of an entry besides its strings.
	overhead = 160
)

// referencePattern matches a reference, and its group is the worker.
var referencePattern = regexp.MustCompile(regexp.QuoteMeta(fsm.ReferencePrefix) + `([^\],]+), [^\],]+\]`)

// reference names the text that a worker has sent about a subject. It says nothing about that text, and a retransmission gets the same one.
func reference(worker fsm.NodeName, subject string) string {
	return fsm.ReferencePrefix + strings.Map(maskDelimiter, string(worker)) + ", " + strings.Map(maskDelimiter, subject) + "]"
}

func maskDelimiter(r rune) rune {
	if r == ']' || r == ',' {
		return '_'
	}
	return r
}

func groupOf(worker string) string {
	group, _, _ := strings.Cut(worker, "/")
	return group
}

// Store holds recent texts by their references. The zero value is ready for use, and it is safe for concurrent use.
//
// When it is full, the largest queue loses its oldest texts. One group's outage thus displaces neither the texts of other groups, nor
// those of parked shards, which no retry would send again.
type Store struct {
	mu      sync.Mutex
	bytes   int
	entries map[string]*list.Element
	queues  map[queueKey]*queue
}

type queueKey struct {
	group string
	fatal bool
}

type queue struct {
	key     queueKey
	entries list.List // of *entry, oldest first
	bytes   int
}

type entry struct {
	reference, text string
	queue           *queue
}

func (e *entry) bytes() int { return len(e.reference) + len(e.text) + overhead }

// keep stores a text in place of any earlier one about the subject, and returns its reference. The empty text needs none.
func (s *Store) keep(worker fsm.NodeName, subject, text string, fatal bool) string {
	if text == "" {
		return ""
	}
	// The text may be the beginning of a longer string, which would stay in memory uncounted.
	e := &entry{reference: reference(worker, subject), text: strings.Clone(strings.ToValidUTF8(text, ""))}
	key := queueKey{groupOf(string(worker)), fatal}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries == nil {
		s.entries, s.queues = map[string]*list.Element{}, map[queueKey]*queue{}
	}
	if old := s.entries[e.reference]; old != nil {
		s.remove(old)
	}
	if s.queues[key] == nil {
		s.queues[key] = &queue{key: key}
	}
	e.queue = s.queues[key]
	s.entries[e.reference] = e.queue.entries.PushBack(e)
	e.queue.bytes += e.bytes()
	s.bytes += e.bytes()
	for s.bytes > MaxBytes {
		s.shortenLargestQueue()
	}
	return e.reference
}

// shortenLargestQueue drops an eighth of it, so that the search is rare.
func (s *Store) shortenLargestQueue() {
	largest := &queue{}
	for _, q := range s.queues {
		if q.bytes > largest.bytes {
			largest = q
		}
	}
	for range largest.entries.Len()/8 + 1 {
		s.remove(largest.entries.Front())
	}
}

func (s *Store) remove(element *list.Element) {
	e, _ := element.Value.(*entry)
	delete(s.entries, e.reference)
	e.queue.entries.Remove(element)
	e.queue.bytes -= e.bytes()
	s.bytes -= e.bytes()
	if e.queue.entries.Len() == 0 {
		delete(s.queues, e.queue.key)
	}
}

func (s *Store) text(reference string) (text string, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	element := s.entries[reference]
	if element == nil {
		return "", false
	}
	e, _ := element.Value.(*entry)
	return e.text, true
}
