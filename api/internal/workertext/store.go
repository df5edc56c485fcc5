// Package workertext keeps the text that workers and agents send out of the replicated state. It shows a worker's text only to those who
// may administer the group, and an agent's text and the keys of rows (keys.go) only to the cluster's operators.
//
// A node's error can quote a secret or a customer's row, and it is copied from its report into placement records, operators,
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
	"github.com/weir-project/weir/internal/base/advice"
)

const (
	// MaxBytes bounds a store.
	MaxBytes = 16 << 20
	// overhead is the memory of an entry besides its strings.
	overhead = 224
)

// referencePrefix is followed by the sender. For a worker, that gives [fsm.ReferencePrefix].
const referencePrefix = "[see the log of "

// referencePattern matches a reference. Its groups are the kind and the name of the sender.
var referencePattern = regexp.MustCompile(regexp.QuoteMeta(referencePrefix) + `(worker|agent) ([^\],]+), [^\],]+\]`)

// Sender is a node that sends text. Its name does not tell its kind, because an agent could register under any name before a cluster used TLS.
type Sender struct {
	Node     fsm.NodeName
	IsWorker bool
}

func (s Sender) String() string {
	if s.IsWorker {
		return "worker " + string(s.Node)
	}
	return "agent " + string(s.Node)
}

// group is empty for an agent.
func (s Sender) group() string {
	if !s.IsWorker {
		return ""
	}
	group, _, _ := strings.Cut(string(s.Node), "/")
	return group
}

// reference names the text that a node has sent about a subject. It says nothing about that text, and a retransmission gets the same one.
func reference(from Sender, subject string) string {
	return referencePrefix + strings.Map(maskDelimiter, from.String()) + ", " + strings.Map(maskDelimiter, subject) + "]"
}

func senderOf(reference string) Sender {
	match := referencePattern.FindStringSubmatch(reference)
	return Sender{Node: fsm.NodeName(match[2]), IsWorker: match[1] == "worker"}
}

func maskDelimiter(r rune) rune {
	if r == ']' || r == ',' {
		return '_'
	}
	return r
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
	// parts are those of text, if the node has sent them.
	parts advice.Message
	queue *queue
}

func (e *entry) bytes() int { return len(e.reference) + len(e.text) + len(e.parts.Line()) + overhead }

// keep stores a text in place of any earlier one about the subject, and returns its reference. The empty text needs none.
func (s *Store) keep(from Sender, subject, text string, fatal bool) string {
	return s.keepWithParts(from, subject, text, advice.Message{}, fatal)
}

func (s *Store) keepWithParts(from Sender, subject, text string, parts advice.Message, fatal bool) string {
	if text == "" {
		return ""
	}
	// The text may be the beginning of a longer string, which would stay in memory uncounted.
	own := func(text string) string { return strings.Clone(strings.ToValidUTF8(text, "")) }
	e := &entry{reference: reference(from, subject), text: own(text), parts: parts.Map(own)}
	key := queueKey{from.group(), fatal}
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

// find returns nil if the store lacks the text. An entry's text never changes.
func (s *Store) find(reference string) *entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	element := s.entries[reference]
	if element == nil {
		return nil
	}
	e, _ := element.Value.(*entry)
	return e
}
