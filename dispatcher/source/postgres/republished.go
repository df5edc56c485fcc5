package postgres

import (
	"context"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// While a table is out of the publication, the stream lacks its changes. If it leaves and returns between two inspections, and the event
// triggers do not see that, the only evidence is the new oid of its row in pg_publication_rel. Changes of one publication take turns, so each
// new row has a higher oid than all that an earlier snapshot has seen.

// publicationCursor is what a snapshot has seen of the changefeed's publication.
type publicationCursor struct {
	ID uint64 `json:"id"`
	// LastRow is the highest oid among its rows. Waiting lists the replicated tables that had none, because their copies had yet to begin.
	LastRow uint64         `json:"last_row"`
	Waiting []fsm.SourceID `json:"waiting,omitempty"`
}

// maxWaiting keeps the cursor below [fsm.MaxCatalogCursor].
const maxWaiting = 500

// readPublication marks the tables that may have been out of the publication since the cursor.
func (r *catalogReader) readPublication(ctx context.Context) error {
	rows, err := queryPrepared(ctx, r.conn,
		"SELECT prrelid, r.oid, prpubid FROM pg_publication_rel r WHERE prpubid = (SELECT oid FROM pg_publication WHERE pubname = $1)", r.query.Slot)
	if err != nil || len(rows) == 0 {
		return err
	}
	next, rowOf := &publicationCursor{ID: rows[0].number(2)}, make(map[fsm.SourceID]uint64, len(rows))
	for _, row := range rows {
		rowOf[row.sourceID(0)] = row.number(1)
		next.LastRow = max(next.LastRow, row.number(1))
	}
	old := r.cursor.Publication
	mayBeUnlogged := !r.source.HasTriggers || r.triggersTouched || serverVersion(r.conn) >= eventTriggersSettingVersion
	for _, t := range r.replicated {
		if rowOf[t.ID] == 0 {
			next.Waiting = append(next.Waiting, t.ID)
		}
		t.Republished = mayBeUnlogged && old != nil && old.ID == next.ID && rowOf[t.ID] > old.LastRow && !slices.Contains(old.Waiting, t.ID)
	}
	if len(next.Waiting) <= maxWaiting {
		slices.Sort(next.Waiting)
		r.publication = next
	}
	return nil
}
