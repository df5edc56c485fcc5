package main

import (
	"context"
	"strconv"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// ticking is a source that derives one row per 100 ms from the wall clock, so it can replay from any position.
type ticking struct{}

const tick = 100 * time.Millisecond

func (ticking) Open(_ context.Context, spec dispatcher.SourceSpec) (dispatcher.Reader, error) {
	next := spec.Start.TS + 1
	if spec.Start.TS == 0 { // a new changefeed begins now, not in 1970
		next = uint64(time.Now().UnixMilli() / tick.Milliseconds())
	}
	return &reader{spec: spec, next: next}, nil
}

type reader struct {
	spec dispatcher.SourceSpec
	next uint64
}

// Next waits for the next tick. The trigger receives only progress, because this source has no schema changes.
func (r *reader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	at := time.UnixMilli(int64(r.next) * tick.Milliseconds())
	select {
	case <-time.After(time.Until(at)):
	case <-ctx.Done():
		return dispatcher.Transaction{}, context.Cause(ctx)
	}
	tx := dispatcher.Transaction{Position: fsm.Position{TS: r.next, Stage: fsm.StageRows}, CommitTimeMS: at.UnixMilli()}
	if !r.spec.Trigger {
		key := strconv.FormatUint(r.next%10, 10)
		tx.Changes = []dispatcher.Change{{Op: dispatcher.OpUpsert, Table: r.spec.Table, Key: key, Columns: []dispatcher.Column{
			{Name: "at", Value: dispatcher.Value{Kind: dispatcher.KindNumber, Text: strconv.FormatUint(r.next, 10)}},
		}}}
	}
	r.next++
	return tx, nil
}

func (*reader) Close() error { return nil }
