package replica

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// BarrierTable holds the barrier spec of each schema change in [DDLTable]. After a restore of the control plane,
// dispatchers replay these in place of WAL that the source has discarded.
//
// The table is optional. Release 0.1.0 does not write it, and a database user that was set up for that release may be
// unable to create or use it.
const BarrierTable = "weir_barriers"

const barrierFormat = 1

// storedBarrier is the JSON document in the spec column. It has types of its own, so that a change to package fsm cannot
// alter the stored format.
type storedBarrier struct {
	Format     int              `json:"format"`
	Influence  fsm.Influence    `json:"influence"`
	Tables     []storedTable    `json:"tables,omitempty"`
	Schema     string           `json:"schema,omitempty"`
	Drop       []storedTable    `json:"drop,omitempty"`
	Add        []storedAdd      `json:"add,omitempty"`
	Rename     [][2]storedTable `json:"rename,omitempty"`
	Trigger    bool             `json:"trigger"`
	Statement  string           `json:"statement"`
	Replicated []storedTable    `json:"replicated,omitempty"`
	Traces     []storedTrace    `json:"traces,omitempty"`
}

type storedTrace struct {
	ID       fsm.SourceID `json:"id"`
	From     uint32       `json:"from,omitempty"`
	To       uint32       `json:"to,omitempty"`
	Observed bool         `json:"observed,omitempty"`
}

type storedTable struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
}

type storedAdd struct {
	storedTable
	SplitKeys [][]byte `json:"split_keys,omitempty"`
}

func convert[A, B any](list []A, f func(A) B) (out []B) {
	for _, a := range list {
		out = append(out, f(a))
	}
	return out
}

func encodeBarrier(ddl *dispatcher.DDL) ([]byte, error) {
	s, table := &ddl.Spec, func(t fsm.TableRef) storedTable { return storedTable(t) }
	return json.Marshal(storedBarrier{
		Format: barrierFormat, Influence: s.Influence, Schema: s.Schema, Trigger: s.Trigger, Statement: s.Statement,
		Tables: convert(s.Tables, table), Drop: convert(s.Drop, table),
		Add: convert(s.Add, func(t fsm.TableSpec) storedAdd {
			return storedAdd{storedTable{t.Schema, t.Name}, convert(t.SplitKeys, func(k string) []byte { return []byte(k) })}
		}),
		Rename:     convert(s.Rename, func(r fsm.TableRename) [2]storedTable { return [2]storedTable{table(r.From), table(r.To)} }),
		Replicated: convert(ddl.Tables, func(t dispatcher.TableName) storedTable { return table(t.Ref()) }),
		Traces:     convert(s.Traces, func(t fsm.TableTrace) storedTrace { return storedTrace(t) }),
	})
}

// decodeBarrier returns the barrier at ts. Its Spec is nil if the document is missing, damaged or of another format.
func decodeBarrier(ts uint64, document []byte) dispatcher.RecordedBarrier {
	b := dispatcher.RecordedBarrier{Position: fsm.Position{TS: ts, Stage: fsm.StageDDL}}
	var s storedBarrier
	if json.Unmarshal(document, &s) != nil || s.Format != barrierFormat {
		return b
	}
	table := func(t storedTable) fsm.TableRef { return fsm.TableRef(t) }
	b.Tables = convert(s.Replicated, table)
	b.Spec = &fsm.BarrierSpec{
		Influence: s.Influence, Schema: s.Schema, Trigger: s.Trigger, Statement: s.Statement,
		Tables: convert(s.Tables, table), Drop: convert(s.Drop, table),
		Add: convert(s.Add, func(t storedAdd) fsm.TableSpec {
			return fsm.TableSpec{Schema: t.Schema, Name: t.Name, SplitKeys: convert(t.SplitKeys, func(k []byte) string { return string(k) })}
		}),
		Rename: convert(s.Rename, func(r [2]storedTable) fsm.TableRename { return fsm.TableRename{From: table(r[0]), To: table(r[1])} }),
		Traces: convert(s.Traces, func(t storedTrace) fsm.TableTrace { return fsm.TableTrace(t) }),
	}
	return b
}

func (d *Database) barriersUsable(ctx context.Context, tx sqltoken.Tx) (bool, error) {
	return d.allows(ctx, tx, d.BarriersUsable)
}

// allows runs a query for the account's privileges. An empty one stands for a database that needs none.
func (d *Database) allows(ctx context.Context, tx sqltoken.Tx, query string) (allowed bool, err error) {
	if query == "" {
		return true, nil
	}
	if err := tx.QueryRowContext(ctx, query).Scan(&allowed); err != nil {
		return false, fmt.Errorf("look up the privileges for %s and %s: %w", DDLTable, BarrierTable, err)
	}
	return allowed, nil
}

// recordSpec stores the barrier's spec, unless it is stored already. It also runs for a schema change that is recorded in
// [DDLTable], because an administrator who has applied a change by hand inserts only that record.
func (e *Event) recordSpec(ctx context.Context) error {
	if e.DDL.Spec.Influence == 0 {
		return nil
	}
	if usable, err := e.db.barriersUsable(ctx, e.Tx); !usable {
		return err
	}
	var stored int
	err := e.Tx.QueryRowContext(ctx, e.db.sql("SELECT count(*) FROM "+BarrierTable+whereEvent), e.keyArgs()...).Scan(&stored)
	if err != nil || stored > 0 {
		return err
	}
	document, err := encodeBarrier(e.DDL)
	if err != nil {
		return err
	}
	return e.db.exec(ctx, e.Tx, "INSERT INTO "+BarrierTable+" (cluster, changefeed, run, ts, spec) VALUES (?, ?, ?, ?, ?)",
		append(e.keyArgs(), string(document))...)
}

// barriers lists the run's schema changes after a position, in order.
func (ft *fencedTable) barriers(ctx context.Context, tx sqltoken.Tx, after fsm.Position) (list []dispatcher.RecordedBarrier, err error) {
	d, spec := ft.cfg.Database, &ft.cfg.Spec
	usable, err := d.barriersUsable(ctx, tx)
	if err != nil {
		return nil, err
	}
	query := "SELECT ts, NULL FROM " + DDLTable
	if usable {
		query = "SELECT ts, spec FROM " + DDLTable + " LEFT JOIN " + BarrierTable + " USING (cluster, changefeed, run, ts)"
	}
	// ts is decimal text, so numeric order is by length first.
	query += " WHERE cluster = ? AND changefeed = ? AND run = ? AND (length(ts), ts) >= (?, ?)"
	from := strconv.FormatUint(after.TS, 10)
	err = d.eachRow(ctx, tx, query, []any{spec.Cluster, spec.Changefeed, int64(spec.Run), int64(len(from)), from},
		func(rows *sql.Rows) error {
			var ts uint64
			var document []byte
			if err := rows.Scan(&ts, &document); err != nil {
				return err
			}
			if b := decodeBarrier(ts, document); after.Less(b.Position) {
				list = append(list, b)
			}
			return nil
		})
	slices.SortFunc(list, func(a, b dispatcher.RecordedBarrier) int { return a.Position.Compare(b.Position) })
	return list, err
}

func (d *Database) eachRow(ctx context.Context, tx sqltoken.Tx, query string, args []any, scan func(*sql.Rows) error) (err error) {
	rows, err := tx.QueryContext(ctx, d.sql(query), args...)
	if err != nil {
		return fmt.Errorf("%s: %w", Clip(query), err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if err := scan(rows); err != nil {
			return fmt.Errorf("%s: %w", Clip(query), err)
		}
	}
	return rows.Err()
}
