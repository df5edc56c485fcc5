package main

import (
	"context"
	"strconv"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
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

// Next waits for the next tick. Its row goes to the span that has its key. The other spans receive only progress, and so does the
// trigger, because this source has no schema changes.
func (r *reader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	at := time.UnixMilli(int64(r.next) * tick.Milliseconds())
	select {
	case <-time.After(time.Until(at)):
	case <-ctx.Done():
		return dispatcher.Transaction{}, context.Cause(ctx)
	}
	tx := dispatcher.Transaction{Position: fsm.Position{TS: r.next, Stage: fsm.StageRows}, CommitTimeMS: at.UnixMilli()}
	id := number("id", r.next%10)
	key, err := keycode.Encode([]dispatcher.Column{id})
	if err != nil {
		return dispatcher.Transaction{}, err
	}
	if !r.spec.Trigger && r.spec.Span.Contains(key) {
		tx.Changes = []dispatcher.Change{{
			Op: dispatcher.OpUpsert, Table: r.spec.Table, Key: key,
			PK: []dispatcher.Column{id}, Columns: []dispatcher.Column{id, number("at", r.next)},
		}}
	}
	r.next++
	return tx, nil
}

func number(name string, n uint64) dispatcher.Column {
	return dispatcher.Column{Name: name, Type: "bigint", Value: dispatcher.Value{Kind: dispatcher.KindNumber, Text: strconv.FormatUint(n, 10)}}
}

func (*reader) Close() error { return nil }
