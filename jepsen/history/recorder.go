package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// Recorder collects operations while they happen. It is safe for concurrent use.
type Recorder struct {
	mu       sync.Mutex
	next     int
	open     map[int]*Operation
	done     []*Operation
	returned map[int]int64
	outcomes map[Outcome]int
	file     *os.File
	encoder  *json.Encoder
	err      error
}

// NewRecorder writes each finished operation to a file as it ends.
func NewRecorder(path string) (*Recorder, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("create history: %w", err)
	}
	return &Recorder{
		open: map[int]*Operation{}, returned: map[int]int64{}, outcomes: map[Outcome]int{}, file: file, encoder: json.NewEncoder(file),
	}, nil
}

// Begin records the invocation of an operation and assigns its ID and call time.
func (r *Recorder) Begin(op Operation) *Operation {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.ID = r.next
	r.next++
	op.Call = Now()
	r.open[op.ID] = &op
	return &op
}

// Try records an attempt on a server.
func (r *Recorder) Try(op *Operation, server string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.Tries = append(op.Tries, server)
}

// MarkAmbiguous records that an attempt returned no verdict.
func (r *Recorder) MarkAmbiguous(op *Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.MayLinger = true
}

// End records the completion of an operation.
func (r *Recorder) End(op *Operation, response Response) {
	at := Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	op.Return, op.Answer = at, response
	delete(r.open, op.ID)
	r.returned[op.ID] = at
	r.outcomes[response.Outcome]++
	r.done = append(r.done, op)
	if err := r.encoder.Encode(op); err != nil && r.err == nil {
		r.err = fmt.Errorf("write history: %w", err)
	}
}

// InFlight copies the operations that are open right now.
func (r *Recorder) InFlight() []Operation {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := make([]Operation, 0, len(r.open))
	for _, op := range r.open {
		list = append(list, *op)
	}
	return list
}

// Close returns every operation. Those still open become unknown.
// It may be called more than once.
func (r *Recorder) Close() ([]*Operation, error) {
	r.mu.Lock()
	open := slices.Collect(maps.Values(r.open))
	r.mu.Unlock()
	for _, op := range open {
		r.End(op, Response{Outcome: Unknown, Reason: "STILL_OPEN"})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.file.Close(); r.err == nil && err != nil && !errors.Is(err, os.ErrClosed) {
		r.err = fmt.Errorf("close history: %w", err)
	}
	return r.done, r.err
}

// Read returns the operations of a file.
func Read(path string) ([]*Operation, error) { return jsonfile.ReadLines[*Operation](path) }

// Returned is when an operation returned, 0 if it is still open.
func (r *Recorder) Returned(id int) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.returned[id]
}

// Outcomes counts the operations that have ended.
func (r *Recorder) Outcomes() map[Outcome]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.outcomes)
}

// Count is how many operations have begun.
func (r *Recorder) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.next
}
