package replica

import (
	"context"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
)

// A table can be so slow at the sink that a full chunk never finishes within the statement timeout, and retrying the same
// batch would then fail forever. After a timeout, the writer therefore repeats the whole transaction with a quarter of the
// rows per chunk. The batch stays atomic, because only its statements get smaller. The chunks double again while they are
// fast.

// SlowRemedy is the next step of an error with [dispatcher.ReasonSinkSlow].
const SlowRemedy = "Check the sink's load and the table's indexes and constraints there, " +
	"or give the agents a longer --lease, which is also the statement timeout."

// pace chooses the number of rows per chunk.
type pace struct {
	clock clock.Clock
	// fast is the time within which a full chunk must finish for the limit to double.
	fast  time.Duration
	limit int
	// ceiling is the highest value to which limit may grow. It is lowered by a timeout, and restored when the batch ends.
	// Without it, fast rows at the start of a batch would raise the limit again in every attempt, and slow rows after them
	// would time out forever.
	ceiling int
	// failed is the number of rows in the chunk that ended the current attempt, or 0 if something else did.
	failed int
	// onProgress, if set, is called after each chunk that succeeds.
	onProgress func()
}

func newPace(c clock.Clock, statementTimeout time.Duration) pace {
	return pace{clock: c, fast: statementTimeout / 3, limit: chunkRows, ceiling: chunkRows}
}

func (p *pace) isReduced() bool { return p.limit < chunkRows }

func (p *pace) noteProgress() {
	if p.onProgress != nil {
		p.onProgress()
	}
}

// measure calls write, which writes a chunk of the given size. A slow chunk that succeeds does not lower the limit, because the
// cause may be the network's latency, which smaller chunks would multiply.
func (p *pace) measure(rows int, write func() error) error {
	began := p.clock.Now()
	if err := write(); err != nil {
		p.failed = rows
		return err
	}
	p.noteProgress()
	if rows >= p.limit && clock.MinElapsed(began, p.clock.Now()) < p.fast {
		p.limit = min(2*p.limit, p.ceiling)
	}
	return nil
}

// retry calls attempt until it succeeds, fails for another cause than a timeout, or times out on a single row. Each timeout
// wastes a whole attempt, so the chunk shrinks by a factor of four, and reaches a single row after six timeouts at most.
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
		// The failed statement may have been the load of a page, which has more than chunkRows rows. The next attempt
		// writes that page in chunks; see loadBackoff.
		p.limit = min(max(p.failed/4, 1), chunkRows)
		p.ceiling = p.limit
	}
}

// writePaced writes a batch in one transaction, with chunks that are small enough for the statement timeout.
func (bw *batchWriter) writePaced(ctx context.Context, batch *dispatcher.Batch, event *WriteEvent, allow func() error) error {
	return bw.pace.retry(func() error { return bw.write(ctx, batch, event, allow) }, func(err error) bool { return bw.timedOut(ctx, err) })
}

// timedOut reports whether err is the server's statement timeout. The server returns the same error if the call was
// cancelled, so that case is excluded first.
func (bw *batchWriter) timedOut(ctx context.Context, err error) bool {
	return ctx.Err() == nil && bw.cfg.Database.IsTimeout != nil && bw.cfg.Database.IsTimeout(err)
}
