package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// feedPeriod is how often lines are appended.
const feedPeriod = 20 * time.Millisecond

// feeder simulates a live source by appending a recorded change log to a file over a given time.
type feeder struct {
	lines        [][]byte // each with its newline
	transactions []transaction
	events       []event
	pace         time.Duration

	mu sync.Mutex // guards the fields below
	// fed and seen count the lines and transactions written so far.
	fed, seen int
	at        []time.Time // when each transaction was completely written
	// limit caps fed; see hold.
	limit int
}

// transaction is where a transaction of the log ends.
type transaction struct {
	ts   uint64
	line int // index of its C line
}

// event is a schema change in the log: the position of its transaction, and the line.
type event struct {
	ts   uint64
	line int
}

func newFeeder(raw []byte, pace time.Duration) (*feeder, error) {
	f := &feeder{pace: pace}
	var begun uint64
	for n, line := range bytes.SplitAfter(raw, []byte("\n")) {
		if len(line) == 0 {
			continue
		}
		f.lines = append(f.lines, line)
		var l struct{ Action, NextLSN string }
		if err := json.Unmarshal(line, &l); err != nil {
			return nil, fmt.Errorf("line %d of the demo's log: %w", n+1, err)
		}
		switch l.Action {
		case "B":
			ts, err := lsn(l.NextLSN)
			if err != nil {
				return nil, fmt.Errorf("line %d of the demo's log: %w", n+1, err)
			}
			begun = ts
		case "M", "T":
			f.events = append(f.events, event{ts: begun, line: len(f.lines) - 1})
		case "C":
			f.transactions = append(f.transactions, transaction{ts: begun, line: len(f.lines) - 1})
		}
	}
	if len(f.transactions) == 0 {
		return nil, fmt.Errorf("the demo's log holds no transaction in %d lines", len(f.lines))
	}
	f.limit = len(f.lines)
	return f, nil
}

// lsn reads a log sequence number X/Y, both hexadecimal.
func lsn(text string) (uint64, error) {
	high, low, ok := strings.Cut(text, "/")
	h, herr := strconv.ParseUint(high, 16, 32)
	l, lerr := strconv.ParseUint(low, 16, 32)
	if !ok || herr != nil || lerr != nil {
		return 0, fmt.Errorf("invalid LSN %q", text)
	}
	return h<<32 | l, nil
}

// run appends until the log is complete or the context ends.
func (f *feeder) run(ctx context.Context, path string) error {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("feed: %w", err)
	}
	defer func() { _ = file.Close() }() // every write was checked
	began := time.Now()
	for {
		from, to := f.next(time.Since(began))
		if to > from {
			if _, err := file.Write(stamped(bytes.Join(f.lines[from:to], nil), time.Now())); err != nil {
				return fmt.Errorf("feed: %w", err)
			}
			f.note(to, time.Now())
		}
		if to == len(f.lines) {
			return nil
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, feedPeriod); err != nil {
			return err
		}
	}
}

var commitTime = regexp.MustCompile(`"timestamp":"[^"]*"`)

// stamped replaces the recorded commit times, by which the changefeed would seem to be weeks behind its source.
func stamped(lines []byte, now time.Time) []byte {
	return commitTime.ReplaceAllLiteral(lines, []byte(`"timestamp":"`+now.UTC().Format("2006-01-02 15:04:05.000000")+`+00"`))
}

// next returns the range of lines that are due.
func (f *feeder) next(elapsed time.Duration) (from, to int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	due := len(f.lines)
	if elapsed < f.pace {
		due = int(float64(len(f.lines)) * float64(elapsed) / float64(f.pace))
	}
	return f.fed, max(f.fed, min(due, f.limit))
}

func (f *feeder) note(fed int, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fed = fed
	for f.seen < len(f.transactions) && f.transactions[f.seen].line < fed {
		f.at = append(f.at, now)
		f.seen++
	}
}

// hold pauses the feed at a fraction of the log; 1 releases it.
func (f *feeder) hold(fraction float64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.limit = int(float64(len(f.lines)) * fraction)
}

// before returns the fraction of the log that precedes a DDL event's transaction.
func (f *feeder) before(e event) float64 { return float64(e.line-1) / float64(len(f.lines)) }

// position returns that of the barrier of the DDL event with the given number.
func (f *feeder) position(n int) fsm.Position {
	return fsm.Position{TS: f.events[n].ts, Stage: fsm.StageDDL}
}

// due reports whether the feed has reached a fraction of the log.
func (f *feeder) due(fraction float64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fed >= int(float64(len(f.lines))*fraction)
}

// fraction returns the fraction of the log written so far.
func (f *feeder) fraction() float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return float64(f.fed) / float64(len(f.lines))
}

// reached returns the fraction of transactions up to a position.
func (f *feeder) reached(p fsm.Position) float64 {
	return float64(f.after(p)) / float64(len(f.transactions))
}

// after is the index of the first transaction after a position.
func (f *feeder) after(p fsm.Position) int {
	i, _ := slices.BinarySearchFunc(f.transactions, p, func(t transaction, p fsm.Position) int {
		if p.Less(fsm.Position{TS: t.ts, Stage: fsm.StageRows}) {
			return 1
		}
		return -1
	})
	return i
}

// lag is how long the first transaction after a position has been in the file.
func (f *feeder) lag(p fsm.Position, now time.Time) time.Duration {
	i := f.after(p)
	f.mu.Lock()
	defer f.mu.Unlock()
	if i >= len(f.at) {
		return 0
	}
	return now.Sub(f.at[i])
}

// start is the position before the first transaction.
func (f *feeder) start() fsm.Position { return fsm.At(f.transactions[0].ts - 1) }

// end is the position of the last transaction.
func (f *feeder) end() fsm.Position {
	return fsm.Position{TS: f.transactions[len(f.transactions)-1].ts, Stage: fsm.StageRows}
}
