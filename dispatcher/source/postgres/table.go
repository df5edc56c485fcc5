package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// table is a table's current catalog entry.
type table struct {
	name     fsm.TableRef
	kind     string // r: an ordinary table; p: a partitioned one
	logged   bool
	identity string // d: the primary key, f: the whole row, i: an index, n: nothing
	columns  []column

	identityIsKey bool // the replica identity index exists and has exactly the primary key's columns
	deferrableKey bool
	rowSecurity   bool // policies apply to this session's user
}

// column is a column's catalog entry. A table lists them in definition order.
type column struct {
	name, declared string
	key            bool
	// toastable is set if values may be stored out of line. An update does not log such a value unless it changes.
	toastable bool
}

// key returns the primary key columns in the order that wal2json uses.
func (t *table) key() []column {
	var key []column
	for _, c := range t.columns {
		if c.key {
			key = append(key, c)
		}
	}
	return key
}

const tableQuery = `SELECT c.relkind, c.relpersistence = 'p', c.relreplident,
		r.indkey[0:r.indnkeyatts - 1] @> p.indkey[0:p.indnkeyatts - 1] AND r.indnkeyatts = p.indnkeyatts, NOT p.indimmediate, row_security_active(c.oid)
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	LEFT JOIN pg_index p ON p.indrelid = c.oid AND p.indisprimary
	LEFT JOIN pg_index r ON r.indrelid = c.oid AND r.indisreplident AND r.indisvalid
	WHERE n.nspname = $1 AND c.relname = $2 AND c.relkind IN ('r', 'p', 'v', 'm', 'f')`

// columnsQuery formats types as wal2json does.
const columnsQuery = `SELECT a.attname, format_type(a.atttypid, a.atttypmod), coalesce(a.attnum = ANY (i.indkey[0:i.indnkeyatts - 1]), false), a.attlen = -1 AND a.attstorage <> 'p'
	FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid JOIN pg_namespace n ON n.oid = c.relnamespace
	LEFT JOIN pg_index i ON i.indrelid = c.oid AND i.indisprimary
	WHERE n.nspname = $1 AND c.relname = $2 AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`

// readTable loads a table from the catalog. It returns nil if the table does not exist.
func readTable(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef) (*table, error) {
	rows, err := queryParams(ctx, conn, tableQuery, name.Schema, name.Name)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	t := &table{name: name, kind: rows[0].at(0), logged: rows[0].at(1) == "t", identity: rows[0].at(2)}
	t.identityIsKey, t.deferrableKey, t.rowSecurity = rows[0].at(3) == "t", rows[0].at(4) == "t", rows[0].at(5) == "t"
	columns, err := queryParams(ctx, conn, columnsQuery, name.Schema, name.Name)
	for _, r := range columns {
		t.columns = append(t.columns, column{name: r.at(0), declared: loggedType(r.at(1)), key: r.at(2) == "t", toastable: r.at(3) == "t"})
	}
	return t, err
}

// loggedType strips the quotes from a quoted type name, as wal2json does.
func loggedType(declared string) string {
	if strings.HasPrefix(declared, `"`) && strings.HasSuffix(declared, `"`) {
		return declared[1 : len(declared)-1]
	}
	return declared
}

// check rejects a table whose changes are not all logged.
func (t *table) check() *changelog.Problem {
	reject := func(format string, args ...any) *changelog.Problem {
		return &changelog.Problem{Reason: ReasonTable, Text: fmt.Sprintf("table %v ", t.name) + fmt.Sprintf(format, args...)}
	}
	switch {
	case t.kind == "p":
		return reject("is partitioned, and the log names the partitions: replicate those")
	case t.kind != "r":
		return reject("is a view or a foreign table, whose changes are not in the WAL")
	case !t.logged:
		return reject("is unlogged or temporary, so its changes are not in the WAL: ALTER TABLE %s SET LOGGED", quoteTable(t.name))
	case t.identity == "n":
		return reject("has REPLICA IDENTITY NOTHING, so the log omits updates and deletes: ALTER TABLE %s REPLICA IDENTITY DEFAULT, "+
			"and copy the table again, because omitted changes cannot be recovered", quoteTable(t.name))
	case t.deferrableKey:
		return reject("has a DEFERRABLE primary key, which cannot identify rows in the log: recreate the key as NOT DEFERRABLE")
	case t.identity == "i" && !t.identityIsKey && len(t.key()) > 0:
		return reject("has REPLICA IDENTITY USING INDEX with an index that was dropped or differs from the primary key, "+
			"so the log does not identify updated and deleted rows by their key: ALTER TABLE %s REPLICA IDENTITY DEFAULT", quoteTable(t.name))
	default:
		return nil
	}
}

// checkCopy rejects a table that cannot be copied and then streamed.
func (t *table) checkCopy() *changelog.Problem {
	return cmp.Or(t.check(), t.checkPrimaryKey(), t.checkRowSecurity())
}

// checkRowSecurity rejects a table whose policies could hide rows from a query. Policies do not filter the WAL.
func (t *table) checkRowSecurity() *changelog.Problem {
	if !t.rowSecurity {
		return nil
	}
	return &changelog.Problem{Reason: ReasonRowSecurity, Text: fmt.Sprintf(
		"table %v has row-level security that applies to the source's user, so a copy could miss rows: ALTER ROLE USER BYPASSRLS", t.name)}
}

// checkPrimaryKey rejects a table without a primary key.
func (t *table) checkPrimaryKey() *changelog.Problem {
	if len(t.key()) > 0 {
		return nil
	}
	return &changelog.Problem{Reason: ReasonNoPrimaryKey, Text: fmt.Sprintf(
		"table %v has no primary key, which a replica needs to identify rows: ALTER TABLE %s ADD PRIMARY KEY (...), or exclude the table",
		t.name, quoteTable(t.name))}
}

// selectList returns the quoted column names for a SELECT.
func (t *table) selectList() string {
	names := make([]string, len(t.columns))
	for i := range t.columns {
		names[i] = quote(t.columns[i].name)
	}
	return strings.Join(names, ", ")
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func quoteTable(t fsm.TableRef) string { return quote(t.Schema) + "." + quote(t.Name) }

// stopAt converts a problem to a [dispatcher.StopError] that names the database.
func (l *location) stopAt(p *changelog.Problem) error {
	return &dispatcher.StopError{Reason: p.Reason, Text: l.describe() + ": " + p.Text}
}
