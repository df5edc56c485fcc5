package replica

import (
	"context"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
)

// A table can be so slow at the sink that a full chunk never finishes within the statement timeout. The writer then repeats
// the whole transaction with smaller chunks, so the batch stays atomic, and enlarges them again while they are fast.

// SlowRemedy ends the text of an error with [dispatcher.ReasonSinkSlow].
const SlowRemedy = "the sink is too slow even for the smallest statements; check its load and the table's indexes and constraints, " +
	"or give the agents a longer --lease, which is also the statement timeout"

// pace chooses the number of rows per chunk.
type pace struct {
	clock clock.Clock
	// fast is the time within which a full chunk must finish for the limit to double.
	fast  time.Duration
	limit int
	// ceiling bounds the limit from a timeout until the batch is written. Otherwise the fast rows at the start of a batch could
	// raise the limit in every attempt, and the slow rows after them would time out forever.
	ceiling int
	// failed is the number of rows in the chunk that ended the current attempt, or 0 if something else did.
	failed int
}

func newPace(c clock.Clock, statementTimeout time.Duration) pace {
	return pace{clock: c, fast: statementTimeout / 3, limit: chunkRows, ceiling: chunkRows}
}

func (p *pace) isReduced() bool { return p.limit < chunkRows }

// measure calls write, which writes a chunk of the given size. A slow chunk that succeeds does not lower the limit, because the
// cause may be the network's latency, which smaller chunks would multiply.
func (p *pace) measure(rows int, write func() error) error {
	began := p.clock.Now()
	if err := write(); err != nil {
		p.failed = rows
		return err
	}
	if rows >= p.limit && clock.MinElapsed(began, p.clock.Now()) < p.fast {
		p.limit = min(2*p.limit, p.ceiling)
	}
	return nil
}

// retry calls attempt until it succeeds, fails for another cause than a timeout, or times out with nothing left to reduce. Each
// timeout costs a whole attempt, so it divides the chunk by four: six attempts reach a single row.
func (p *pace) retry(attempt func() error, timedOut func(error) bool) error {
	for {
		p.failed = 0
		err := attempt()
		switch {
		case err != nil && !timedOut(err):
			return err
		case err == nil || p.failed <= 1:
			p.ceiling = chunkRows
			return err
		}
		// A page of a copy is larger than a chunk. It is not loaded again after a failure; see loadBackoff.
		p.limit = min(max(p.failed/4, 1), chunkRows)
		p.ceiling = p.limit
	}
}

// writePaced writes a batch in one transaction, with chunks that are small enough for the statement timeout.
func (w *Writer) writePaced(ctx context.Context, batch *dispatcher.Batch, event *WriteEvent, allow func() error) error {
	return w.pace.retry(func() error { return w.write(ctx, batch, event, allow) }, func(err error) bool { return w.timedOut(ctx, err) })
}

// timedOut reports whether err is the statement timeout. A server reports the cancellation of the call in the same way.
func (w *Writer) timedOut(ctx context.Context, err error) bool {
	return ctx.Err() == nil && w.cfg.Database.IsTimeout != nil && w.cfg.Database.IsTimeout(err)
}
