package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
)

// Renaming an enum label, or adding or dropping a field of a composite type, *respells* stored values: they print differently
// afterwards. Such a statement locks none of the tables that use the type. A transaction can therefore write a row before it and
// commit after it, and the stream then delivers the old spelling after the barrier, where it would overwrite a new copy.
//
// The barrier of such a statement therefore does not start the copy. It only marks the table as needing one, and the
// table's dispatcher discards rows from then on. The dispatcher waits for the table's open writers, and then requests the
// copy, whose barrier comes after their commits. No later row has the old spelling: once the statement has committed, new
// rows are decoded with the new spelling, however old their transaction is.
//
// The statement's barrier cannot cover a table that joins the changefeed just after it, or one that a concurrent transaction gives
// a column of the type. Reconciliations therefore keep a version of each type's spelling (spellings.go), and request the same
// barrier for such tables.

// respells reports whether the message describes a change that respells the table's values, or might do so.
func (c *tableChange) respells() bool {
	if c.Relabeled || c.After == nil || c.Slot != "" {
		return c.Relabeled
	}
	return slices.ContainsFunc(c.After.Columns, func(now column) bool {
		if c.Before == nil { // the triggers do not know what has changed
			return !c.Created && len(now.Spelling) > 0
		}
		old := c.Before.column(now.Number)
		return old != nil && old.TypeOID == now.TypeOID &&
			slices.ContainsFunc(old.Spelling, func(item string) bool { return !slices.Contains(now.Spelling, item) })
	})
}

// postponeCopy changes the step of a respelled table so that it skips the table instead of starting its copy. It does so even if
// the transaction has also altered the table, because not every change of a definition proves that the table was locked.
func (n *netChange) postponeCopy(step *schema.Step) {
	if !n.respelled || step.Reason != "" {
		return
	}
	step.Reason = dispatcher.ReasonCopyNeeded
	step.Detail = fmt.Sprintf("a type of table %v has changed; it is copied again once the transactions that were writing it have ended",
		step.To)
}

// awaitWriters returns once the transactions that are writing to the table have ended. It takes no lock, so the application
// never waits for it, and it holds no connection in between.
func (a *tableAccess) awaitWriters(ctx context.Context) error {
	loc, action := &a.upstream.loc, fmt.Sprintf("wait for the writers of table %v", a.name)
	var open string
	err := loc.query(ctx, action, func(conn *pgconn.PgConn) (err error) {
		open, err = writers(ctx, conn, a.name)
		return err
	})
	if err != nil || open == "{}" {
		return err
	}
	return loc.await(ctx, action, stillWriting, a.name.Schema, a.name.Name, open)
}
