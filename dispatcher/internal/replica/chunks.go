package replica

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

// The server cancels any statement that outlasts the lease, so a large transaction is sent in chunks. A chunk ends with the
// first row that reaches one of these limits. A slow table gets fewer rows per chunk; see pace.go.
const (
	chunkRows  = 2000
	chunkBytes = 2 << 20
)

// writeChunks applies changes in order, and checks the lease between chunks.
func (bw *batchWriter) writeChunks(ctx context.Context, tx sqltoken.Tx, tbl *Layout, changes []dispatcher.Change, allow func() error) error {
	d := bw.cfg.Database
	for {
		limit := bw.pace.limit
		if bw.inOrder {
			limit = 1
		}
		rows, size := nextChunk(changes, limit)
		if size > 2*chunkBytes && d.LargeRows != "" { // one very large row, which no chunking can divide
			if err := Exec(ctx, tx, d.LargeRows); err != nil {
				return err
			}
		}
		err := bw.pace.measure(rows, func() error { return d.Rows.Write(ctx, tx, tbl, tbl.withoutGenerated(changes[:rows])) })
		if err != nil {
			return err
		}
		changes = changes[rows:]
		if len(changes) == 0 {
			return nil
		}
		if err := allow(); err != nil {
			return err
		}
	}
}

func nextChunk(changes []dispatcher.Change, maxRows int) (rows, size int) {
	for ; rows < min(len(changes), maxRows) && size < chunkBytes; rows++ {
		for _, col := range changes[rows].Columns {
			size += len(col.Value.Text)
		}
	}
	return rows, size
}

// withoutGenerated returns the changes without the columns that the sink computes.
func (l *Layout) withoutGenerated(changes []dispatcher.Change) []dispatcher.Change {
	if !slices.ContainsFunc(l.Columns, func(c Column) bool { return c.Generated }) {
		return changes
	}
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i].Columns = slices.DeleteFunc(slices.Clone(changes[i].Columns), func(c dispatcher.Column) bool {
			return l.Find(c.Name).Generated
		})
	}
	return changes
}
