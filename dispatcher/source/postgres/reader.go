package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// linesPerContextCheck is the number of lines read between checks for cancellation.
const linesPerContextCheck = 256

// reader delivers one span from wal2json, or for the trigger the schema changes of all tables; see [dispatcher.Reader]. It
// passes the stream's lines to package changelog, as the file source does, so both sources give a transaction the same
// changes and the same ts: the end of its commit record.
type reader struct {
	readerBase

	spec      dispatcher.SourceSpec
	until     uint64     // the position from which the changefeed reads pgoutput, or never
	copying   bool       // the initial copy is not finished
	copy      *tableCopy // the copy in progress
	assembler *changelog.Assembler
	stopped   error // sticky *StopError
}

var _ dispatcher.Releaser = (*reader)(nil)

// Next returns the next transaction; see [dispatcher.Reader].
func (r *reader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	if r.stopped != nil {
		return dispatcher.Transaction{}, r.stopped
	}
	tx, err := r.next(ctx)
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		r.stopped = stop
	}
	if len(tx.Changes) > 0 || tx.Event != nil {
		r.missing.Store(false)
	}
	return tx, err
}

func (r *reader) next(ctx context.Context) (dispatcher.Transaction, error) {
	if r.copying {
		return r.nextCopied(ctx)
	}
	for n := 0; !r.assembler.Ready(); n++ {
		if n%linesPerContextCheck == 0 && ctx.Err() != nil {
			return dispatcher.Transaction{}, context.Cause(ctx)
		}
		if err := r.step(ctx); err != nil {
			return dispatcher.Transaction{}, err
		}
	}
	return r.assembler.Deliver(), nil
}

// nextCopied returns the next batch of the initial copy, and finally an empty transaction that advances the position.
func (r *reader) nextCopied(ctx context.Context) (dispatcher.Transaction, error) {
	if r.copy == nil {
		r.copy = startCopy(r.upstream, &r.spec)
	}
	var rows copiedRows
	select {
	case rows = <-r.copy.out:
	case <-ctx.Done():
		return dispatcher.Transaction{}, context.Cause(ctx)
	}
	if rows.err != nil {
		r.copy.close()
		r.copy = nil
		return dispatcher.Transaction{}, rows.err
	}
	if len(rows.changes) > 0 {
		return dispatcher.Transaction{Position: r.spec.Start, Changes: rows.changes, Copied: true}, nil
	}
	r.copy.close()
	r.copy, r.copying = nil, false
	r.assembler.AdvanceTo(r.spec.Start.TS)
	r.assembler.EmitProgress()
	return r.assembler.Deliver(), nil
}

// step processes one line, or waits for one.
func (r *reader) step(ctx context.Context) error {
	if r.cursor == nil {
		c, err := r.upstream.join(ctx, r.assembler.Start(), noTable, r.allowsMissingWAL())
		if err != nil {
			return err
		}
		r.cursor = c
	}
	t, end, notify, err := r.cursor.poll()
	switch {
	case errors.Is(err, errBehind):
		r.switchCursor(nil)
		return nil
	case err != nil:
		return err
	case end >= r.until, t.open != nil && t.open.TS > r.until:
		return r.finish()
	case t.message != nil && r.assembler.Start().Less(changelog.EventAt(t.open.TS)):
		return t.message.stop
	case notify == nil:
		if err := r.assembler.Add(t.line, t.open); err != nil {
			return err
		}
		if t.commit {
			r.releasePoints.add(t.open.TS)
		}
		return nil
	}
	r.assembler.AdvanceTo(end)
	r.releasePoints.add(end)
	if r.assembler.EmitProgress() {
		return nil
	}
	if c := r.upstream.find(r.assembler.Restart().Start(), noTable, r.cursor.stream); c != nil {
		r.switchCursor(c) // caught up with a stream that is further ahead
		return nil
	}
	select {
	case <-notify:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// finish is called when a migrated changefeed has no more to read from wal2json. It first delivers the position at which
// pgoutput takes over. On the next call it returns an error that restarts the dispatcher, which then opens a trackedReader.
func (r *reader) finish() error {
	r.assembler.AdvanceTo(r.until)
	if r.assembler.EmitProgress() {
		return nil
	}
	return &dispatcher.StopError{Reason: ReasonPluginSwitch, MayHeal: true, Text: "the dispatcher restarts once, to continue with pgoutput"}
}

// switchCursor continues from c. If c is nil, the next step joins a stream.
func (r *reader) switchCursor(c *cursor) {
	r.upstream.leave(r.cursor)
	r.cursor = c
	r.assembler = r.assembler.Restart()
}

// allowsMissingWAL reports whether the reader can do without the WAL between its position and the anchor. That is so while
// it is still at the start of its initial copy, because the copy's snapshot has those changes.
func (r *reader) allowsMissingWAL() bool {
	return needsInitialCopy(&r.spec) && r.assembler.Start() == r.spec.Start
}

// Copying reports whether the reader begins with an initial copy; see [dispatcher.Copier].
func (r *reader) Copying() bool { return r.copying }

// Close cancels any copy, and closes the stream unless another reader uses it.
func (r *reader) Close() error {
	if r.copy != nil {
		r.copy.close()
	}
	return r.readerBase.Close()
}

// Stop implements [changelog.Log].
func (r *reader) Stop(p changelog.Problem) *dispatcher.StopError {
	p.Text = fmt.Sprintf("%s, after position %v: %s", r.upstream.loc.describe(), r.assembler.Last(), p.Text)
	if p.NeedsResync {
		p.NextStep = p.Then("copy the table again: weir table drop, drop the table at the sink, weir table add")
	}
	return p.Stop()
}

// Offset implements [changelog.Log]. A stream is never reread by offset.
func (r *reader) Offset() int64 { return 0 }

// ColumnsBefore implements [changelog.Log]. The caller wants to know which columns a line may have omitted. wal2json omits
// only unchanged TOAST values, so ColumnsBefore returns the columns that can be TOASTed, according to the current catalog.
// A column that was added after the line can cause a needless stop.
func (r *reader) ColumnsBefore(name fsm.TableRef) (known []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	err = r.upstream.loc.withConn(ctx, "read the catalog", func(conn *pgconn.PgConn) error {
		t, err := readTable(ctx, conn, name)
		if t == nil || err != nil {
			return err
		}
		known = []string{}
		for _, c := range t.Columns {
			if c.Toastable {
				known = append(known, c.Name)
			}
		}
		return nil
	})
	return known, err
}
