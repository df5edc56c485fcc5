package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// linesPerLook is how many lines are read between two looks at the context.
const linesPerLook = 256

// reader delivers one span, or the events of all tables; see [dispatcher.Reader].
type reader struct {
	source   *Source
	upstream *upstream
	spec     dispatcher.SourceSpec

	copying bool       // the rows of the table have not been delivered
	copy    *tableCopy // under way
	cursor  *cursor
	made    *changelog.Assembler
	stopped error // why reading ended for good
	marks   marks
	missing atomic.Bool // the table was not in the catalog, and has had no change since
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
	for n := 0; !r.made.Ready(); n++ {
		if n%linesPerLook == 0 && ctx.Err() != nil {
			return dispatcher.Transaction{}, context.Cause(ctx)
		}
		if err := r.step(ctx); err != nil {
			return dispatcher.Transaction{}, err
		}
	}
	return r.made.Deliver(), nil
}

// nextCopied delivers the rows that the table has, and in the end that they are all there.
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
	r.made.Passed(r.spec.Start.TS)
	r.made.TellProgress()
	return r.made.Deliver(), nil
}

// step takes a line, or waits for one.
func (r *reader) step(ctx context.Context) error {
	if r.cursor == nil {
		c, err := r.upstream.join(ctx, r.made.Start(), r.begins())
		if err != nil {
			return err
		}
		r.cursor = c
	}
	t, end, news, err := r.cursor.take()
	switch {
	case errors.Is(err, errBehind):
		r.again(nil)
		return nil
	case err != nil:
		return err
	case news == nil:
		if err := r.made.Take(t.line, t.open); err != nil {
			return err
		}
		if t.line.Action == "C" {
			r.marks.add(t.open.TS)
		}
		return nil
	}
	r.made.Passed(end)
	r.marks.add(end)
	if r.made.TellProgress() {
		return nil
	}
	if c := r.upstream.find(r.made.Again().Start(), r.cursor.stream); c != nil {
		r.again(c) // what this one was needed for has been caught up with
		return nil
	}
	select {
	case <-news:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// again goes on at another cursor, or at one that is to be found.
func (r *reader) again(c *cursor) {
	r.upstream.leave(r.cursor)
	r.cursor, r.made = c, r.made.Again()
}

// begins says whether the log before the anchor need not be there: the rows of the table were copied, or nothing has been
// read yet.
func (r *reader) begins() bool {
	return fresh(&r.spec) && r.made.Start() == r.spec.Start
}

// Release lets the server forget what the whole changefeed has; see [dispatcher.Releaser].
func (r *reader) Release(ctx context.Context, at fsm.Position) error {
	to := r.marks.below(at.TS)
	if to == 0 {
		return nil
	}
	return r.upstream.release(ctx, to)
}

// Copying says whether the reader begins with a copy of the table; see [dispatcher.Copier].
func (r *reader) Copying() bool { return r.copying }

// TableMissing implements [dispatcher.MissingTableReporter].
func (r *reader) TableMissing() bool { return r.missing.Load() }

// Silence is how long the server has left status requests unanswered; see [dispatcher.SilenceReporter].
func (r *reader) Silence() time.Duration {
	r.upstream.mu.Lock()
	defer r.upstream.mu.Unlock()
	var most int64
	for _, s := range r.upstream.streams {
		most = max(most, s.unanswered.Load())
	}
	return time.Duration(most) * statusEvery
}

// Close ends the session, if no other reader uses it.
func (r *reader) Close() error {
	if r.copy != nil {
		r.copy.close()
	}
	if r.cursor != nil {
		r.upstream.leave(r.cursor)
	}
	r.source.leave(r.upstream)
	return nil
}

// Stop implements [changelog.Log].
func (r *reader) Stop(p changelog.Problem) *dispatcher.StopError {
	text := fmt.Sprintf("%s, after position %v: %s", r.upstream.loc.place(), r.made.Last(), p.Text)
	if p.Anew {
		text += ", and copy the table again: weir table drop, weir table add"
	}
	return &dispatcher.StopError{Reason: p.Reason, Text: text}
}

// Offset implements [changelog.Log]; nobody looks back in a stream.
func (r *reader) Offset() int64 { return 0 }

// ColumnsBefore implements [changelog.Log]: only long values can be missing in a line, so the long columns that the
// table has now are asked for. One that was added later than the line makes a stop where none is needed; none is
// overlooked.
func (r *reader) ColumnsBefore(name fsm.TableRef) (known []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialPatience)
	defer cancel()
	err = r.upstream.loc.with(ctx, "read the catalog", func(conn *pgconn.PgConn) error {
		t, err := readTable(ctx, conn, name)
		if t == nil || err != nil {
			return err
		}
		known = []string{}
		for _, c := range t.columns {
			if c.long {
				known = append(known, c.name)
			}
		}
		return nil
	})
	return known, err
}

// marks are positions between transactions, up to which the log can be let go of.
type marks struct {
	mu   sync.Mutex
	list []uint64
}

// markEvery is the least distance between two marks, in bytes of log.
const markEvery = 64 << 10

func (m *marks) add(ts uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.list); n == 0 || ts >= m.list[n-1]+markEvery {
		m.list = append(m.list, ts)
	}
}

// below takes the newest mark below a ts, and forgets those before it; 0: there is none. At the ts itself something may
// be missing downstream: a watermark can stand inside a transaction.
func (m *marks) below(ts uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for n < len(m.list) && m.list[n] < ts {
		n++
	}
	if n == 0 {
		return 0
	}
	to := m.list[n-1]
	m.list = m.list[n:]
	return to
}
