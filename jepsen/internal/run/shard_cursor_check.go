package run

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// checkCursor also requires that the events were a test for the cursors of both languages.
func (u *shardSetup) checkCursor(rec *recording, s *Summary, rounds float64) error {
	var e checker.CursorEvidence
	if err := jsonfile.Read(rec.path(cursorFile), &e); err != nil {
		return err
	}
	s.add(checker.HandledOnce(&e))
	var late float64
	for _, event := range e.Committed {
		if event.Late {
			late++
		}
	}
	handled := map[string]int{}
	for _, h := range e.Handled {
		handled[h.Worker]++
	}
	s.count("events that committed after a higher id", late, 300*rounds)
	s.count("events that were rolled back", float64(e.RolledBack), 100*rounds)
	u.countByLanguage(s, "handled events", handled, 100*rounds)
	u.countByLanguage(s, "batches that waited for a writer", e.Waits, 20*rounds)
	s.count("events that were deleted", float64(e.Deleted), 100*rounds)
	alarms, err := u.cursorAlarms(rec)
	for worker, n := range alarms {
		s.violate("the log of %s has %d lines in which a cursor is ahead of its ids, or has skipped events", worker, n)
	}
	return err
}

var cursorAlarm = regexp.MustCompile(`(?m)^.*(SHARD_CURSOR_(AHEAD|SKIPPED|UNSAFE)|events have appeared behind the cursor).*$`)

// cursorAlarms counts the lines in each worker's log by which a cursor doubts its ids.
func (u *shardSetup) cursorAlarms(rec *recording) (map[string]int, error) {
	alarms := map[string]int{}
	for worker := range u.kindOf {
		log, err := os.ReadFile(rec.path(worker + ".log"))
		if err != nil {
			return nil, err
		}
		if lines := cursorAlarm.FindAll(log, -1); len(lines) > 0 {
			alarms[worker] = len(lines)
		}
	}
	return alarms, nil
}

func (u *shardSetup) countByLanguage(s *Summary, what string, byWorker map[string]int, minimum float64) {
	byKind := map[workerKind]int{}
	for worker, n := range byWorker {
		byKind[u.kindOf[worker]] += n
	}
	for _, kind := range []workerKind{goWorker, pythonWorker} {
		s.count(fmt.Sprintf("%s: %s", kind, what), float64(byKind[kind]), minimum)
	}
}

func (u *shardSetup) countSkippedEvents(s *Summary, e *checker.CursorEvidence) {
	u.countByLanguage(s, "events skipped without the wait", e.Skipped(), 1)
}

func (u *shardSetup) checkCursorControl(rec *recording, s *Summary) error {
	var e checker.CursorEvidence
	if err := jsonfile.Read(rec.path(cursorFile), &e); err != nil {
		return err
	}
	s.note("control run: the cursors do not wait for open writers")
	u.countSkippedEvents(s, &e)
	alarms, err := u.cursorAlarms(rec)
	u.countByLanguage(s, "log lines that report skipped events", alarms, 0) // a process must read the table for 5 s without a break
	return err
}

// countSkippedSoFar lets the control run go on until its checker would be satisfied.
func (f *shardFencing) countSkippedSoFar(ctx context.Context, s *Summary) {
	var e checker.CursorEvidence
	if text, err := f.events(ctx); f.consumes && err == nil && json.Unmarshal(text, &e) == nil { // the final check reports the errors
		f.countSkippedEvents(s, &e)
	}
}
