package postgres

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
)

// If pgoutput omits a table's generated columns, each of its rows needs a lookup (rows.go). A lookup locks and describes the
// table, which costs far more than reading a row. A reader therefore holds such transactions back, and completes them with one
// lookup when the batch is full, when the stream has nothing more, or before it delivers anything else. A reader that keeps up
// with the source finds nothing more after each transaction, so batches add no lag.
//
// The lookup is made at the position of the batch's last transaction. No barrier of the table lies inside a batch, so a
// definition that is valid there is valid for all of its rows.

// The stream does not show how large the omitted values are. The first batch has firstLookupRows rows, and each later one as many
// as would have taken chunkBytes in the previous one, but at most lookupGrowth times as many.
const firstLookupRows, lookupGrowth = 16, 8

// lookupBatch holds transactions that wait for a lookup.
type lookupBatch struct {
	decoder rowDecoder // its chunk has the changes of all held transactions
	held    []dispatcher.Transaction
	maxRows int
}

// canHold reports whether a transaction's rows need a lookup, and are few enough to share one.
func canHold(rows *spool, shapes []*rowShape) bool {
	return len(shapes) == 1 && shapes[0].sent < len(shapes[0].columns) && rows.file == nil && rows.rows < chunkRows
}

// hold adds a transaction to the reader's batch.
func (r *trackedReader) hold(ctx context.Context, tx dispatcher.Transaction, rows *spool, shape *rowShape, xid uint32) error {
	b := &r.lookups
	if b.decoder.shape != shape {
		if err := r.releaseHeld(ctx); err != nil {
			return err
		}
	}
	if len(b.held) == 0 {
		b.decoder = rowDecoder{access: r.access, span: r.spec.Span, shape: shape}
	}
	d, before := &b.decoder, len(b.decoder.chunk)
	if err := rows.each(func(_ int, row []byte) error { return d.parse(row) }); err != nil || len(d.chunk) == before {
		return err
	}
	r.missing.Store(false)
	d.xids, d.ends, d.lookupAt = append(d.xids, xid), append(d.ends, len(d.chunk)), tx.Position.TS
	b.held = append(b.held, tx)
	if len(d.chunk) < max(b.maxRows, firstLookupRows) && d.bytes < chunkBytes {
		return nil
	}
	return r.releaseHeld(ctx)
}

// releaseHeld completes the held transactions and queues them. After an error they are lost, so the reader must deliver nothing
// later.
func (r *trackedReader) releaseHeld(ctx context.Context) error {
	b := &r.lookups
	if len(b.held) == 0 {
		return nil
	}
	d, held := b.decoder, b.held
	b.decoder, b.held = rowDecoder{}, nil
	d.yield = func(chunk []dispatcher.Change) error {
		start := 0
		for n, end := range d.ends {
			held[n].Changes = slices.Clip(chunk[start:end])
			r.ready = append(r.ready, held[n])
			start = end
		}
		b.maxRows = min(chunkRows, lookupGrowth*len(chunk), chunkBytes/(d.lookedUp/len(chunk)+1))
		return nil
	}
	return d.flush(ctx)
}
