package postgres

import (
	"cmp"
	"context"
	_ "embed" // the query
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/pgkey"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

var (
	// tableQuery returns the JSON form of the table table_oid. The event triggers run it too.
	//
	//go:embed sql/table.sql
	tableQuery string
	// spellingQuery is the query behind weir_source.spelling, which tableQuery calls.
	//
	//go:embed sql/spelling.sql
	spellingQuery string
)

// definitionQuery returns tableQuery with its calls of weir_source functions replaced by their queries, because an agent
// cannot rely on those functions being installed.
func definitionQuery() string {
	return strings.NewReplacer(
		"weir_source.spelling(a.atttypid)", "("+strings.Replace(spellingQuery, "type_oid", "a.atttypid", 1)+")",
		"weir_source.structure(a.atttypid, a.atttypmod)", "("+pgtype.StructureQuery("a.atttypid", "a.atttypmod")+")",
		"weir_source.key_index(c.oid)", "("+pgkey.IndexQuery("c.oid")+")",
		"weir_source.parents(c.oid)", "("+strings.ReplaceAll(parentsQuery, "child_oid", "c.oid")+")",
	).Replace(tableQuery)
}

// plainDefinitionQuery is definitionQuery without those queries, which take most of the time to plan and to start even if no row
// needs them. Its result is complete for a table that [table.isPlain] accepts. A partition gets an empty parent, so that it is not.
func plainDefinitionQuery() string {
	return strings.NewReplacer(
		"weir_source.spelling(a.atttypid)", "NULL",
		"weir_source.structure(a.atttypid, a.atttypmod)", "NULL",
		"weir_source.key_index(c.oid)", "NULL::oid",
		"weir_source.parents(c.oid)", "'[{}]'::jsonb",
	).Replace(tableQuery)
}

// isPlain reports whether a table has a primary key, only built-in types, and no parent to describe.
func (t *table) isPlain() bool {
	hasUserType := slices.ContainsFunc(t.Columns, func(c column) bool { return c.TypeOID >= firstUserOID })
	return len(t.Key) > 0 && len(t.Parents) == 0 && !hasUserType
}

// table is a table's catalog entry.
type table struct {
	OID      uint32   `json:"oid"`
	Schema   string   `json:"schema"`
	Name     string   `json:"name"`
	Kind     string   `json:"kind"` // r: an ordinary table; p: a partitioned one
	Logged   bool     `json:"logged"`
	Identity string   `json:"identity"` // d: the primary key, f: the whole row, i: an index, n: nothing
	Columns  []column `json:"columns"`  // in definition order
	Key      []int    `json:"key"`      // column numbers in index order
	// IdentityIsKey is set if the replica identity index exists and has exactly the key's columns.
	IdentityIsKey bool `json:"identity_is_key"`
	DeferrableKey bool `json:"deferrable_key"`
	// Unique is nil if the table has a primary key, or no index that could replace one; see key.go.
	Unique *uniqueIndex `json:"unique,omitempty"`
	// Parents are the partitioned tables above the table, nearest first. It is nil unless event triggers log changes to them.
	Parents []parent `json:"parents"`
	// Inherits lists the ordinary tables from which the table inherits. The event triggers leave it nil.
	Inherits []fsm.TableRef `json:"inherits"`
	// Failure is the error that kept the event trigger from describing the table.
	Failure string `json:"failure,omitempty"`
	// Outdated means that the event trigger failed because its transaction's snapshot hid another transaction's change to
	// the table. Unlike other failures, this one is fixed by a new copy.
	Outdated bool `json:"outdated,omitempty"`

	rowSecurity bool // policies apply to this session's user
}

// column is a column's catalog entry. Its number stays the same when it is renamed.
type column struct {
	Number  int    `json:"number"`
	Name    string `json:"name"`
	Type    string `json:"type"`
	TypeOID uint32 `json:"type_oid"`
	Typmod  int32  `json:"typmod"`
	NotNull bool   `json:"not_null"`
	// Generated is s for a stored and v for a virtual generated column. Expression is a hash of its expression.
	Generated  string `json:"generated"`
	Expression string `json:"expression"`
	// Toastable is set if values may be stored out of line. An update does not log such a value unless it changes.
	Toastable bool `json:"toastable"`
	// Spelling lists the enum labels and composite fields in the type. If one disappears, stored values print differently.
	Spelling []string `json:"spelling"`
	// Structure says what a user-defined type stores; see package pgtype. The triggers of release 0.2.0 do not log it.
	Structure string `json:"structure,omitempty"`
	// Nondeterministic is set if the column's collation treats different strings as equal.
	Nondeterministic bool `json:"nondeterministic,omitempty"`
}

func (t *table) ref() fsm.TableRef { return fsm.TableRef{Schema: t.Schema, Name: t.Name} }

// column returns nil if no column has the number.
func (t *table) column(number int) *column {
	if i := slices.IndexFunc(t.Columns, func(c column) bool { return c.Number == number }); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}

func (t *table) inKey(c *column) bool { return slices.Contains(t.Key, c.Number) }

// key returns the primary key columns in definition order, which is the order of encoded keys.
func (t *table) key() []column {
	return slices.DeleteFunc(slices.Clone(t.Columns), func(c column) bool { return !t.inKey(&c) })
}

// indexKey returns the primary key columns in index order.
func (t *table) indexKey() []column {
	key := t.key()
	slices.SortFunc(key, func(a, b column) int { return slices.Index(t.Key, a.Number) - slices.Index(t.Key, b.Number) })
	return key
}

// forSink returns the definition that a sink needs.
func (t *table) forSink() schema.Table {
	out := schema.Table{Partitioning: t.partitioning()}
	if t.Inherits != nil {
		out.Inherits = &schema.Inheritance{Parents: t.Inherits}
	}
	for i := range t.Columns {
		out.Columns = append(out.Columns, t.Columns[i].forSink())
	}
	for _, c := range t.indexKey() {
		out.Key = append(out.Key, c.Name)
	}
	return out
}

func (c *column) forSink() schema.Column {
	return schema.Column{Name: c.Name, Type: c.declared(), NotNull: c.NotNull, Generated: c.Generated != "", Nondeterministic: c.Nondeterministic}
}

// tableOID looks a table up in the transaction's snapshot.
const tableOID = `(SELECT c.oid AS table_oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE n.nspname = $1 AND c.relname = $2 AND c.relkind IN ('r', 'p', 'v', 'm', 'f')) AS found`

// inheritsQuery selects the names of the ordinary tables from which the table table_oid inherits.
const inheritsQuery = `SELECT coalesce(jsonb_agg(jsonb_build_object('Schema', nspname, 'Name', p.relname) ORDER BY inhseqno), '[]')
	FROM pg_inherits JOIN pg_class p ON p.oid = inhparent JOIN pg_namespace n ON n.oid = p.relnamespace
	WHERE inhrelid = table_oid AND p.relkind = 'r'`

// tableColumns returns what parseTable needs to know of the table table_oid, as a select list.
func tableColumns(definition string) string {
	return "(" + definition + "), row_security_active(table_oid), " + logsPartitions + ", " + ignoresIndexKeys + ", (" + inheritsQuery + ")"
}

// The queries of readTable, for the table $1.$2.
//
//nolint:gochecknoglobals // they are constant, and take longer to assemble than to send
var (
	plainTableQuery = "SELECT " + tableColumns(plainDefinitionQuery()) + " FROM " + tableOID
	fullTableQuery  = "SELECT " + tableColumns(definitionQuery()) + " FROM " + tableOID
)

// readTable loads a table from the catalog. It returns nil if the table does not exist.
func readTable(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef) (*table, error) {
	t, err := queryTable(ctx, conn, plainTableQuery, name)
	if err != nil || t == nil || t.isPlain() {
		return t, err
	}
	return queryTable(ctx, conn, fullTableQuery, name)
}

func queryTable(ctx context.Context, conn *pgconn.PgConn, query string, name fsm.TableRef) (*table, error) {
	rows, err := queryPrepared(ctx, conn, query, name.Schema, name.Name)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return parseTable(rows[0])
}

func parseTable(row textRow) (*table, error) {
	t := &table{rowSecurity: row.at(1) == "t"}
	err := errors.Join(json.Unmarshal(row[0], t), json.Unmarshal(row[4], &t.Inherits))
	if row.at(2) != "t" {
		t.Parents = nil
	}
	if t.Unique != nil && row.at(3) == "t" {
		t.Key = nil
	}
	return t, err
}

func (t *table) reject(m advice.Message) *changelog.Problem {
	return &changelog.Problem{Reason: ReasonTable, Text: fmt.Sprintf("table %v %s", t.ref(), m.Summary), NextStep: m.NextStep}
}

// check rejects a table whose changes are not all logged.
func (t *table) check() *changelog.Problem {
	switch name := quoteTable(t.ref()); {
	case t.Outdated:
		return &changelog.Problem{Reason: dispatcher.ReasonCopyNeeded, Text: fmt.Sprintf(
			"table %v was altered by two concurrent transactions, and is copied again", t.ref())}
	case t.Failure != "":
		return t.reject(advice.Sayf("has a change that the event trigger failed to log (%s)", t.Failure).
			Next("run weir source install, then weir table copy"))
	case t.Kind == "p":
		return t.reject(advice.Sayf("is partitioned, and the log names the partitions").Next("replicate those"))
	case t.Kind != "r":
		return t.reject(advice.Sayf("is a view or a foreign table, whose changes are not in the WAL"))
	case !t.Logged:
		return t.reject(advice.Sayf("is unlogged or temporary, so its changes are not in the WAL").Next("run ALTER TABLE %s SET LOGGED", name))
	case t.Identity == "n":
		return t.reject(advice.Sayf("has REPLICA IDENTITY NOTHING, so the log omits updates and deletes").
			Next("run ALTER TABLE %s REPLICA IDENTITY %s, and copy the table again, because omitted changes cannot be recovered",
				name, t.usableIdentity()))
	case t.DeferrableKey:
		return t.reject(advice.Sayf("has a DEFERRABLE primary key, which cannot identify rows in the log").
			Next("recreate the key as NOT DEFERRABLE"))
	case t.Identity == "i" && !t.IdentityIsKey && len(t.Key) > 0:
		return t.reject(advice.Sayf("has REPLICA IDENTITY USING INDEX with an index that was dropped or differs from the primary key, "+
			"so the log does not identify updated and deleted rows by their key").Next("run ALTER TABLE %s REPLICA IDENTITY DEFAULT", name))
	default:
		return nil
	}
}

// checkCopy rejects a table that cannot be copied and then streamed.
func (t *table) checkCopy() *changelog.Problem {
	return cmp.Or(t.check(), t.checkKey(), t.checkRowSecurity())
}

// checkPublished rejects a table that cannot be streamed through pgoutput.
func (t *table) checkPublished() *changelog.Problem {
	if p := cmp.Or(t.check(), t.checkKey()); p != nil {
		return p
	}
	for i := range t.Columns {
		switch c := &t.Columns[i]; {
		case c.Generated != "" && t.inKey(c):
			return t.reject(advice.Sayf("has the generated column %s in its primary key, which pgoutput may omit", c.Name).
				Next("choose another key, or leave the table out"))
		case c.Generated == "v" && t.Identity == "f":
			return t.reject(advice.Sayf("has REPLICA IDENTITY FULL and the virtual column %s, so publishing it would block its updates", c.Name).
				Next("run ALTER TABLE %s REPLICA IDENTITY DEFAULT", quoteTable(t.ref())))
		}
	}
	return nil
}

// checkRowSecurity rejects a table whose policies could hide rows from a query. Policies do not filter the WAL.
func (t *table) checkRowSecurity() *changelog.Problem {
	if !t.rowSecurity {
		return nil
	}
	return &changelog.Problem{
		Reason: ReasonRowSecurity, NextStep: "run ALTER ROLE USER BYPASSRLS",
		Text: fmt.Sprintf("table %v has row-level security that applies to the source's user, so a copy could miss rows", t.ref()),
	}
}

// selectList returns the quoted column names for a SELECT.
func selectList(columns []column) string {
	names := make([]string, len(columns))
	for i := range columns {
		names[i] = quote(columns[i].Name)
	}
	return strings.Join(names, ", ")
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func quoteTable(t fsm.TableRef) string { return quote(t.Schema) + "." + quote(t.Name) }

// literal formats a string constant that does not depend on standard_conforming_strings.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

// stopAt converts a problem to a [dispatcher.StopError] that names the database.
func (l *location) stopAt(p *changelog.Problem) *dispatcher.StopError {
	return &dispatcher.StopError{Reason: p.Reason, Text: l.describe() + ": " + p.Text, NextStep: p.NextStep}
}

// skipAt converts a problem to an error that skips the reader's table.
func skipAt(p *changelog.Problem) error {
	return &dispatcher.TableError{Stop: p.Stop()}
}
