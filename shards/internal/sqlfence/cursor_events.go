package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ErrCursorUnsafe means that nothing proves when a table's ids are settled, so that a cursor could skip events.
var ErrCursorUnsafe = errors.New("SHARD_CURSOR_UNSAFE")

// Events is a table of events, the column of their ids, and perhaps the table of their counter. All are a user's text, and the tables may
// have a schema.
type Events struct{ Table, Column, Counter string }

func (e Events) refusal(obstacle string) error {
	return fmt.Errorf("%w: a cursor cannot follow the column %q of %q: %s. See docs/shards/cursors.md", ErrCursorUnsafe, e.Column, e.Table, obstacle)
}

func (d Dialect) quoted(identifier string) string {
	quote := `"`
	if d == MySQL {
		quote = "`"
	}
	return quote + strings.ReplaceAll(identifier, quote, quote+quote) + quote
}

// tableSQL has the ways in which a statement can name a table.
type tableSQL struct{ name, text, schema, schemaText string }

func (d Dialect) tableSQL(name string) tableSQL {
	schema, table, qualified := strings.Cut(name, ".")
	if !qualified {
		schema, table = "main", name
	}
	t := tableSQL{name: d.quoted(table), text: d.literal(table), schema: d.quoted(schema), schemaText: d.literal(schema)}
	switch {
	case qualified || d == SQLite:
		t.name = t.schema + "." + t.name
	case d == MySQL:
		t.schemaText = "DATABASE()"
	}
	if d == PostgreSQL && name != "" {
		t.text = d.literal(t.name)
	}
	return t
}

// Identity tells the ids of a table from others that reuse their numbers.
type Identity struct {
	// Place stands for the database. It changes with a restore or a move, which replaces the cursor together with the events.
	Place string
	// Objects stands for the table, its column, and its sequence or counter.
	Objects string
	// Version changes whenever a sequence of PostgreSQL is altered or restarted.
	Version int64
}

// Source is a table of events that has passed the inspection.
type Source struct {
	Identity

	owner  *Owner
	events Events
	values values
}

// Inspect accepts a table only if it knows what issues its ids, and that this does so in order. Like the methods of [Source], it must run
// within [Owner.WithClaimer], so that it leaves no transaction open.
func (o *Owner) Inspect(ctx context.Context, conn *sql.Conn, e Events) (*Source, error) {
	table, counter := o.Dialect.tableSQL(e.Table), o.Dialect.tableSQL(e.Counter)
	s := &Source{owner: o, events: e, values: values{
		"table": table.name, "table_text": table.text, "schema": table.schema, "schema_text": table.schemaText,
		"counter": counter.name, "counter_text": counter.text, "counter_schema_text": counter.schemaText,
		"column": o.Dialect.quoted(e.Column), "column_text": o.Dialect.literal(e.Column),
		"server": map[Dialect]string{PostgreSQL: serverPostgres, MySQL: "@@server_id", SQLite: "0"}[o.Dialect],
	}}
	statement := map[Dialect]string{PostgreSQL: eventsPostgresInspect, MySQL: eventsMySQLInspect, SQLite: eventsSQLiteInspect}[o.Dialect]
	var obstacle, sequence, relations string
	if err := conn.QueryRowContext(ctx, s.expand(statement, nil)).Scan(&obstacle, &sequence, &s.Place, &s.Objects, &s.Version, &relations); err != nil {
		return nil, err
	}
	issued := issuedByCounter
	switch {
	case obstacle != "":
		return nil, e.refusal(obstacle)
	case e.Counter != "":
	case sequence == "":
		return nil, e.refusal(`nothing shows that its ids become visible in order. If they come from a counter, name that table, as in ` +
			`shardsql.Events{Counter: "event_counter"}. Otherwise use bigserial on PostgreSQL, or INTEGER PRIMARY KEY AUTOINCREMENT on SQLite`)
	case o.Dialect == PostgreSQL:
		issued = issuedByPostgres
	default:
		issued = issuedBySQLite
	}
	s.Objects += "/" + strings.ToLower(e.Column)
	s.values["issued"] = s.expand(issued, values{"sequence_name": sequence})
	s.values["relations"], s.values["version"] = relations, strconv.FormatInt(s.Version, 10)
	return s, nil
}

func (s *Source) expand(statement string, more values) string {
	all := maps.Clone(s.values)
	maps.Copy(all, more)
	return s.owner.expand(statement, all)
}

// Sample is what one probe has seen.
type Sample struct {
	// Maximum is the highest visible id, and Issued the last that the sequence or the counter has issued.
	Maximum, Issued int64

	identity Identity
	server   int64
	changed  bool
	writers  []writer
	version  uint64 // of the Horizons, before the probe
}

// IsDoubtful reports whether a migration may have changed the table since its inspection.
func (s Sample) IsDoubtful() bool { return s.changed || s.Maximum > s.Issued }

// Probe reads the ids and their writers. The caller passes the result to [Source.Raise], unless [Cursor.CheckIDs] rejects it.
func (s *Source) Probe(ctx context.Context, conn *sql.Conn, h *Horizons) (Sample, error) {
	sample := Sample{identity: s.Identity, version: h.beginProbe()}
	var writers string
	statement, fields := eventsProbe, []any{&sample.Maximum, &sample.Issued, &sample.server}
	if s.owner.Dialect == PostgreSQL {
		statement, fields = statement+eventsPostgresProbe, append(fields, &sample.changed, &writers)
	}
	err := conn.QueryRowContext(ctx, s.expand(statement, nil)).Scan(fields...)
	for w := range strings.FieldsSeq(writers) {
		sample.writers = append(sample.writers, writer(w))
	}
	slices.Sort(sample.writers)
	return sample, err
}

// Raise lifts the horizon as far as a sample allows. It first notes the gaps among the ids that the horizon passes.
func (s *Source) Raise(ctx context.Context, conn *sql.Conn, h *Horizons, sample Sample) error {
	if sample.changed { // another migration has followed the inspection, so the writers may be those of another table
		return nil
	}
	passed, era := h.endProbe(sample)
	runs := []Range{passed}
	if passed.Low < passed.High { // a single id was visible to the probe
		var complete bool
		var err error
		if runs, complete, err = s.runs(ctx, conn, []Range{passed}); err != nil {
			return err
		}
		if !complete {
			passed.Low = runs[0].Low
		}
	}
	h.endScan(era, passed, runs)
	return nil
}

// DescribeWriter names the transaction that holds the horizon back, if a shard has asked [Horizons.Blocker] for it.
func (s *Source) DescribeWriter(ctx context.Context, conn *sql.Conn, h *Horizons) error {
	w := h.writerToDescribe()
	if w == "" {
		return nil
	}
	names, err := query(ctx, conn, s.expand(eventsDescribeWriter, values{"writer": PostgreSQL.literal(string(w))}), column[string])
	h.noteDescription(w, cmp.Or(names...))
	return err
}
