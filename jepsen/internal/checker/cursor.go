package checker

import "slices"

// CursorEvidence is what the database has recorded of a table of events and its consumers.
type CursorEvidence struct {
	// Committed is in the order of the ids.
	Committed  []CommittedEvent `json:"committed"`
	RolledBack int              `json:"rolled_back"`
	Deleted    int              `json:"deleted"`
	Handled    []HandledEvent   `json:"handled"`
	// Waits counts the batches that the cursor has held back, by worker.
	Waits map[string]int `json:"waits"`
}

// CommittedEvent is a row of the table of events.
type CommittedEvent struct {
	ID    int64 `json:"id"`
	Shard int   `json:"shard"`
	// Late means that a higher id of the shard has committed first.
	Late bool `json:"late"`
}

// HandledEvent says that a committed transaction of a worker has handled an event.
type HandledEvent struct {
	ID     int64  `json:"id"`
	Worker string `json:"worker"`
}

func (e *CursorEvidence) handlers() map[int64][]string {
	byEvent := map[int64][]string{}
	for _, h := range e.Handled {
		byEvent[h.ID] = append(byEvent[h.ID], h.Worker)
	}
	return byEvent
}

// HandledOnce checks that each committed event was handled exactly once, and no other.
func HandledOnce(e *CursorEvidence) *Report {
	r := &Report{Check: "the cursor handles each committed event once", Looked: len(e.Committed)}
	handlers := e.handlers()
	for _, event := range e.Committed {
		if by := handlers[event.ID]; len(by) != 1 {
			r.violate("event %d of shard %d was handled %d times, by %v", event.ID, event.Shard, len(by), by)
		}
		delete(handlers, event.ID)
	}
	for id, by := range handlers {
		r.violate("event %d has never committed, but was handled by %v", id, by)
	}
	return r
}

// Skipped counts the unhandled events that a cursor has passed, by the worker that has handled the shard's next event. Unlike
// [HandledOnce], it does not need the consumers to have caught up.
func (e *CursorEvidence) Skipped() map[string]int {
	handlers, next, skipped := e.handlers(), map[int]string{}, map[string]int{}
	for _, event := range slices.Backward(e.Committed) {
		if by := handlers[event.ID]; len(by) > 0 {
			next[event.Shard] = by[0]
		} else if worker, passed := next[event.Shard]; passed {
			skipped[worker]++
		}
	}
	return skipped
}
