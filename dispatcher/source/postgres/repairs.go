package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Repairs lists the barriers that a reconciliation needs. Each is a request in the WAL; see copyrequest.go.
type Repairs struct {
	// Copy has the tables to copy at once, and Respell those to copy after their open writers. Link has those that only need their
	// definition, from which the sink restores the links to their parents.
	Copy, Respell, Link []fsm.SourceID
}

// repairsAtOnce bounds the tables that one request locks.
const repairsAtOnce = 200

// RequestRepairs writes the requests. It serves the tasks of weir agent, and its types are not a stable API.
func RequestRepairs(ctx context.Context, uri, slot string, r *Repairs) error {
	return withSlot(ctx, uri, slot, "request a repair", func(loc *location, conn *pgconn.PgConn, plugin string) error {
		if plugin != pgoutput {
			return loc.needsMigration("repairing a table needs")
		}
		for _, kind := range []struct {
			ids     []fsm.SourceID
			request tableChange
		}{
			{r.Copy, tableChange{Slot: slot, Mode: schema.CopyOwn}},
			{r.Respell, tableChange{Slot: slot, Mode: schema.CopyOwn, Relabeled: true}},
			{r.Link, tableChange{Slot: slot, SQL: "-- restore the parents of "}},
		} {
			for ids := range slices.Chunk(kind.ids, repairsAtOnce) {
				if err := requestByID(ctx, conn, ids, kind.request); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// requestByID writes one request for the tables that have the ids now.
func requestByID(ctx context.Context, conn *pgconn.PgConn, ids []fsm.SourceID, request tableChange) error {
	tables := make([]*catalog.Table, len(ids))
	for i, id := range ids {
		tables[i] = &catalog.Table{ID: id}
	}
	return retryLocks(ctx, conn, func() error {
		rows, err := queryParams(ctx, conn,
			"SELECT nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = ANY ($1::oid[])", oidArray(tables))
		all := make([]dispatcher.TableName, len(rows))
		for i, row := range rows {
			all[i] = dispatcher.TableName{Schema: row.at(0), Name: row.at(1)}
		}
		if err != nil || len(all) == 0 {
			return err
		}
		return logRequests(ctx, conn, all, request)
	})
}
