package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/replication/catalog"
)

// Repairs lists the barriers that a reconciliation needs. Each is a request in the WAL; see copyrequest.go.
type Repairs struct {
	// Displaced tables get one barrier that names them under both their old and their new names.
	Displaced []Displacement
	// Copy has the tables to copy at once, and Respell those to copy after their open writers. Link has those that only need their
	// definition, from which the sink restores the links to their parents.
	Copy, Respell, Link []fsm.SourceID
}

// Displacement is a table that no longer has the name under which a changefeed knows it.
type Displacement struct {
	ID   fsm.SourceID
	Name fsm.TableRef
}

// repairsAtOnce bounds the tables that one request locks.
const repairsAtOnce = 200

// RequestRepairs writes the requests. It serves the tasks of weir agent, and its types are not a stable API.
func RequestRepairs(ctx context.Context, uri, slot string, r *Repairs) error {
	return withSlot(ctx, uri, slot, "request a repair", func(loc *location, conn *pgconn.PgConn, plugin string) error {
		if plugin != pgoutput {
			return loc.needsMigration("repairing a table needs")
		}
		for displaced := range slices.Chunk(r.Displaced, repairsAtOnce) {
			var ids []fsm.SourceID
			var names []dispatcher.TableName
			for _, d := range displaced {
				ids, names = append(ids, d.ID), append(names, dispatcher.TableName(d.Name))
			}
			if err := requestByID(ctx, conn, ids, names, tableChange{Slot: slot, Mode: schema.CopyOwn}); err != nil {
				return err
			}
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
				if err := requestByID(ctx, conn, ids, nil, kind.request); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// requestByID writes one request for the tables that have the ids or the names now.
func requestByID(ctx context.Context, conn *pgconn.PgConn, ids []fsm.SourceID, names []dispatcher.TableName, request tableChange) error {
	tables := make([]*catalog.Table, len(ids))
	for i, id := range ids {
		tables[i] = &catalog.Table{ID: id}
	}
	return retryLocks(ctx, conn, func() error {
		rows, err := queryParams(ctx, conn,
			"SELECT nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = ANY ($1::oid[])", oidArray(tables))
		all := slices.Clone(names)
		for _, row := range rows {
			if name := (dispatcher.TableName{Schema: row.at(0), Name: row.at(1)}); !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
		if err != nil || len(all) == 0 {
			return err
		}
		return logRequests(ctx, conn, all, request)
	})
}
