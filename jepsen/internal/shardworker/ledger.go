package main

import (
	"encoding/json"
	"errors"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/shards"
)

// line has the fields of evidence.Line that apply to a shard.
type line struct {
	Event       string `json:"event"`
	At          int64  `json:"at"`
	Node        string `json:"node"`
	Incarnation int    `json:"incarnation,string"`
	Call        string `json:"call"`
	Sink        string `json:"sink"`
	Table       string `json:"table"`
	Epoch       uint64 `json:"epoch,string"`
	Begun       int64  `json:"begun"`
	Allowed     int64  `json:"allowed"`
	Returned    int64  `json:"returned,omitempty"`
	Outcome     string `json:"outcome,omitempty"`
}

// ledger records the writes of one owner, one at a time. A write includes its retries, of which at most one may commit.
type ledger struct {
	owner *owner

	// mu guards the rest, because a commit that Poll has abandoned can still end.
	mu sync.Mutex
	// attempt is the write in flight, if any.
	attempt *line
}

func newLedger(o *owner) *ledger { return &ledger{owner: o} }

// begin checks the lease, and records that a write is in flight.
func (l *ledger) begin() error {
	// The clock is read before the check. After it, a pause in between would record a time at which the lease had already ended.
	o, begun := l.owner, history.Now()
	allowed := begun
	if o.handle != nil {
		switch err := o.handle.Check(); {
		case errors.Is(err, shards.ErrNoLease):
			allowed = 0
		case err != nil:
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempt = &line{
		Node: *name, Incarnation: os.Getpid(), Call: "write", Sink: "PostgreSQL", Table: o.shard, Epoch: o.token, Begun: begun, Allowed: allowed,
	}
	l.append("attempt", begun)
	return nil
}

// finish records the outcome of the write in flight, if there is one.
func (l *ledger) finish(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.attempt != nil {
		l.attempt.Outcome, l.attempt.Returned = outcomeOf(err), history.Now()
		l.append("outcome", l.attempt.Returned)
		l.attempt = nil
	}
}

// record runs a write. It also records that a slow one is still in flight: `weir run` may kill the command meanwhile, and nothing else
// would then show for how long the shard had waited for the database.
func (l *ledger) record(write func() error) error {
	if err := l.begin(); err != nil {
		return err
	}
	written := make(chan error, 1)
	go func() { written <- write() }()
	for {
		select {
		case err := <-written:
			l.finish(err)
			return err
		case <-time.After(3 * workTime):
			l.mu.Lock()
			l.append("waiting", history.Now())
			l.mu.Unlock()
		}
	}
}

// append ends the process if it fails, because the checkers would miss a write that is not on record.
func (l *ledger) append(event string, at int64) {
	l.attempt.Event, l.attempt.At = event, at
	if err := json.NewEncoder(l.owner.file).Encode(l.attempt); err != nil {
		log.Fatal(err)
	}
}

func outcomeOf(err error) string {
	switch {
	case err == nil:
		return "accepted"
	case strings.Contains(err.Error(), errFenced.Error()):
		return "fenced"
	case errors.Is(err, errBroken):
		return "broken"
	case errors.Is(err, errStopped):
		return "stopped"
	default:
		return "failed"
	}
}
