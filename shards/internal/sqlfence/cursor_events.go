package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrCursorUnsafe means that nothing shows when a table's ids are settled, so that a cursor could skip events.
var ErrCursorUnsafe = errors.New("SHARD_CURSOR_UNSAFE")

// Events is a table of events, perhaps with its schema, and the column of their ids. Both are a user's text.
type Events struct{ Table, Column string }

// Refusal returns the error for an obstacle that Inspect or Probe has found, or nil if there is none.
func (e Events) Refusal(obstacle string) error {
	if obstacle == "" {
		return nil
	}
	return fmt.Errorf("%w: a cursor cannot follow the column %q of %q: %s. Any database can take the ids from a counter, for an integer column "+
		"without a default: UPDATE event_counter SET id = id + 1; INSERT INTO %s SELECT id, ... FROM event_counter. See docs/shards/cursors.md",
		ErrCursorUnsafe, e.Column, e.Table, obstacle, e.Table)
}

func quoted(identifier string) string { return `"` + strings.ReplaceAll(identifier, `"`, `""`) + `"` }

func (e Events) values(d Dialect) values {
	schema, table, qualified := strings.Cut(e.Table, ".")
	if !qualified {
		schema, table = "main", e.Table
	}
	more := values{
		"schema": quoted(schema), "schema_text": d.literal(schema), "table": quoted(table), "table_text": d.literal(table),
		"column": quoted(e.Column), "column_text": d.literal(e.Column), "server": eventsServer,
	}
	if d == MySQL && !qualified {
		more["schema_text"] = "DATABASE()"
	}
	if d == PostgreSQL {
		if qualified {
			more["table"] = quoted(schema) + "." + quoted(table)
		}
		more["table_text"] = d.literal(more["table"])
	}
	return more
}

// Inspect says why a cursor over the events would be unsafe, or returns nothing.
func (o *Owner) Inspect(ctx context.Context, conn *sql.Conn, e Events) (obstacle string, err error) {
	statement := map[Dialect]string{
		PostgreSQL: eventsPostgresCatalog + "\n" + eventsPostgresInspect, MySQL: eventsMySQLInspect, SQLite: eventsSQLiteInspect,
	}[o.Dialect]
	err = o.WithClaimer(ctx, conn, func(Claimer) error { // the statement then leaves no transaction open
		obstacles, err := query(ctx, conn, o.expand(statement, e.values(o.Dialect)), column[string])
		obstacle = cmp.Or(obstacles...)
		return err
	})
	return obstacle, err
}

// Probe raises the horizon as far as PostgreSQL allows, and returns the highest visible id. It also repeats the inspection, because a
// migration can change the sequence at any time.
func (o *Owner) Probe(ctx context.Context, conn *sql.Conn, e Events, h *Horizons) (maximum int64, obstacle string, err error) {
	var server int64
	var writers string
	version := h.beginProbe()
	statement := o.expand(eventsPostgresCatalog+"\n"+eventsProbe, e.values(o.Dialect))
	if err := conn.QueryRowContext(ctx, statement).Scan(&obstacle, &server, &maximum, &writers); err != nil || obstacle != "" {
		return 0, obstacle, err
	}
	seen := sighting{maximum: maximum}
	for w := range strings.FieldsSeq(writers) {
		seen.writers = append(seen.writers, writer(w))
	}
	slices.Sort(seen.writers)
	h.endProbe(version, server, seen)
	return maximum, "", nil
}

// DescribeWriter names a transaction that holds the horizon back, or returns nothing if that has just ended.
func (o *Owner) DescribeWriter(ctx context.Context, conn *sql.Conn, h *Horizons) (string, error) {
	w, found := h.oldestWriter()
	if !found {
		return "", nil
	}
	names, err := query(ctx, conn, o.expand(eventsDescribeWriter, values{"writer": o.Dialect.literal(string(w))}), column[string])
	return cmp.Or(names...), err
}
