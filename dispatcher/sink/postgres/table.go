package postgres

import (
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/pgkey"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// tables implements [replica.Tables].
type tables struct{}

const isSourceCondition = "EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'weir_ddl')"

// install creates the fence and metadata tables.
func install(ctx context.Context, conn *sql.Conn, ledger bool) error {
	last, statements := replica.SyncPointTable, slices.Concat(sqltoken.PostgreSQL().Schema, metadataTables(), []string{createBarriers})
	if ledger {
		last = replica.LedgerTable
		statements = append(statements, createLedger)
	}
	if err := createMissing(ctx, conn, last, statements...); err != nil {
		return err
	}
	// A sink that release 0.1.0 set up lacks the barrier table. Add it, unless the database is also a source: the
	// creation of a table with a reserved name would stop the changefeeds that read it.
	var isSource bool
	err := conn.QueryRowContext(ctx, "SELECT "+isSourceCondition).Scan(&isSource)
	if err != nil || isSource {
		return err
	}
	err = createMissing(ctx, conn, replica.BarrierTable, createBarriers)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" { // insufficient_privilege
		return nil // the table is optional
	}
	return err
}

// createMissing runs the statements in one transaction, unless the given table exists.
func createMissing(ctx context.Context, conn *sql.Conn, table string, statements ...string) (err error) {
	var exists bool
	if err := conn.QueryRowContext(ctx, metadataExists(), table).Scan(&exists); err != nil || exists {
		return err // existing tables need no CREATE privilege
	}
	if err := checkHasSchema(ctx, conn); err != nil {
		return err
	}
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, tx.Rollback())
		}
	}()
	if err := advisoryLock(ctx, tx, "own tables"); err != nil {
		return err
	}
	for _, statement := range statements {
		if err := replica.Exec(ctx, tx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// advisoryLock serializes the creation of an object until the transaction ends. Otherwise two sessions could both find the
// object missing, and one CREATE would fail.
func advisoryLock(ctx context.Context, tx sqltoken.Tx, object string) error {
	return replica.Exec(ctx, tx, "SELECT pg_advisory_xact_lock(hashtextextended('weir ' || $1, 0))", object)
}

// oid is a subquery for the oid of the table $1.$2. It does not use to_regclass, whose per-session cache can miss a table
// that another session has just created.
const oid = "(SELECT c.oid FROM pg_class c JOIN pg_namespace s ON s.oid = c.relnamespace WHERE s.nspname = $1 AND c.relname = $2)"

// declaredName is an expression for the name of the type t of the column a, spelled as the source spells it. The source
// omits the schema public, and the sink may have the same type in any schema of its configured path, so those are omitted.
// If pg_catalog has a type of the same name, the schema stays, to tell them apart.
const declaredName = `CASE WHEN (n.nspname = 'public' OR n.nspname = ANY (` + configuredSchemas + `))
		AND starts_with(format_type(a.atttypid, a.atttypmod), quote_ident(n.nspname) || '.')
		AND NOT EXISTS (SELECT FROM pg_type WHERE typname = t.typname AND typnamespace = 'pg_catalog'::regnamespace)
	THEN substr(format_type(a.atttypid, a.atttypmod), length(quote_ident(n.nspname)) + 2) ELSE format_type(a.atttypid, a.atttypmod) END`

// baseOfChain is the recursive step from a domain to its base type. The LIMIT makes the server use the index. A join would scan
// pg_type, which has two rows for each table of the database.
const baseOfChain = `SELECT b.* FROM chain, LATERAL (SELECT typname, typnamespace, typbasetype FROM pg_type
	WHERE oid = chain.typbasetype LIMIT 1) AS b`

// castType is an expression for the type to which text is cast before it is assigned to the column a. It is the column's
// base type, without a domain or a length. An explicit cast to varchar(n), or to a domain over it, would silently truncate
// a value that is too long, whereas the assignment rejects it.
const castType = `(WITH RECURSIVE chain AS (
		SELECT t.typname, t.typnamespace, t.typbasetype
		UNION ALL ` + baseOfChain + `)
	SELECT format('%s.%I', typnamespace::regnamespace, typname) FROM chain WHERE typbasetype = 0)`

// errUserType means that a layout needs the structure of a user-defined type.
var errUserType = errors.New("a column has a user-defined type")

// Layout implements [replica.Tables]. Most tables have only built-in types, and the query for a type's structure is expensive
// to plan and to start even if no column needs it. The first attempt therefore leaves it out.
func (tables) Layout(ctx context.Context, tx sqltoken.Tx, table string) (*replica.Layout, error) {
	l, err := readLayout(ctx, tx, table, "NULL")
	if errors.Is(err, errUserType) {
		return readLayout(ctx, tx, table, pgtype.StructureQuery("a.atttypid", "a.atttypmod"))
	}
	return l, err
}

func readLayout(ctx context.Context, tx sqltoken.Tx, table, structureQuery string) (l *replica.Layout, err error) {
	schema, name := splitTable(table)
	rows, err := tx.QueryContext(ctx, `SELECT a.attname, `+declaredName+`, `+castType+`,
	CASE WHEN a.atttypid >= 16384 THEN (`+structureQuery+`) ELSE '' END,
	coalesce((SELECT NOT collisdeterministic FROM pg_collation WHERE oid = a.attcollation), false),
	coalesce(k.operators, ''), coalesce(k.operand, ''),
	coalesce(array_position((i.indkey::int2[])[0:i.indnkeyatts - 1], a.attnum) - 1, -1),
	(a.attnotnull OR t.typnotnull) AND NOT a.atthasdef AND t.typdefault IS NULL AND a.attidentity = '',
	a.attgenerated <> '', a.attidentity = 'a', a.attnotnull, r.relkind = 'r', r.relpersistence = 'u', placeholder.id IS NOT NULL,
	NOT (has_schema_privilege(r.relnamespace, 'USAGE') AND has_any_column_privilege(r.oid, 'SELECT')) OR row_security_active(r.oid),
	(SELECT min(u.indexrelid::regclass::text) FROM pg_index u WHERE u.indrelid = r.oid AND (u.indisexclusion
		OR u.indisunique AND NOT (u.indkey::int2[])[0:u.indnkeyatts - 1] @> (i.indkey::int2[])[0:i.indnkeyatts - 1]))
FROM pg_attribute a JOIN pg_class r ON r.oid = a.attrelid JOIN pg_type t ON t.oid = a.atttypid JOIN pg_namespace n ON n.oid = t.typnamespace
	CROSS JOIN (SELECT (`+placeholderQuery+`) OFFSET 0) AS placeholder (id)
	LEFT JOIN pg_index i ON i.indrelid = a.attrelid AND CASE WHEN placeholder.id IS NOT NULL THEN i.indexrelid = placeholder.id
		ELSE i.indisprimary OR r.relkind = 'r' AND i.indexrelid = (`+pgkey.IndexQuery(oid)+`) END
	LEFT JOIN LATERAL (`+keyOperatorsQuery+`) AS k ON true
WHERE a.attrelid = `+oid+` AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`, schema, name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	found := &replica.Layout{Name: table}
	key := make(map[int]string)
	for rows.Next() {
		var col replica.Column
		var place int
		var plain bool
		var structure, unique sql.NullString
		err := rows.Scan(&col.Name, &col.Declared, &col.Cast, &structure, &col.Nondeterministic, &col.Operators, &col.Operand, &place,
			&col.Required, &col.Generated, &col.Identity, &col.NotNull, &plain, &found.Unlogged, &found.KeyDeferred, &found.Unreadable, &unique)
		if err != nil {
			return nil, err
		}
		if !structure.Valid {
			return nil, errUserType
		}
		if plain { // on a partitioned table, ONLY would leave out all rows
			found.Only = "ONLY "
		}
		if structure.String != "" {
			col.Declared = pgtype.Describe(col.Declared, structure.String)
		}
		found.Unique = unique.String
		col.Source = col.Declared
		found.Columns = append(found.Columns, col)
		if place >= 0 {
			key[place] = col.Name
		}
	}
	if err := rows.Err(); err != nil || len(found.Columns) == 0 {
		return nil, err
	}
	for i := range len(key) {
		found.Key = append(found.Key, key[i])
	}
	return found, nil
}

// Create implements [replica.Tables]. The dispatchers of a table's spans may call it concurrently.
func (tables) Create(ctx context.Context, tx sqltoken.Tx, want *replica.Layout) error {
	if err := advisoryLock(ctx, tx, want.Name); err != nil {
		return err
	}
	schema, name := splitTable(want.Name)
	var exists bool
	if err := tx.QueryRowContext(ctx, "SELECT "+oid+" IS NOT NULL", schema, name).Scan(&exists); err != nil || exists {
		return err
	}
	if err := ensureSchema(ctx, tx, schema); err != nil {
		return err
	}
	err := replica.Exec(ctx, tx, want.CreateSQL(want.Name, func(c *replica.Column) string { return c.Declared }))
	if err != nil || !want.KeyDeferred {
		return err
	}
	return createPlaceholder(ctx, tx, want)
}

func ensureSchema(ctx context.Context, tx sqltoken.Tx, schema string) error {
	var exists bool
	if err := tx.QueryRowContext(ctx, "SELECT to_regnamespace($1) IS NOT NULL", quote(schema)).Scan(&exists); err != nil || exists {
		return err
	}
	if err := advisoryLock(ctx, tx, "schema "+schema); err != nil {
		return err
	}
	// Query the catalog directly. Taking an advisory lock does not refresh the session's catalog cache, so IF NOT EXISTS
	// would miss a schema that the lock's previous holder has just created.
	err := tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname::text = $1)", schema).Scan(&exists)
	if err != nil || exists {
		return err
	}
	return replica.Exec(ctx, tx, "CREATE SCHEMA IF NOT EXISTS "+quote(schema))
}

// Drop implements [replica.Tables].
func (tables) Drop(ctx context.Context, tx sqltoken.Tx, table string) error {
	return replica.Exec(ctx, tx, "DROP TABLE IF EXISTS "+quoteTable(table))
}

// dropForeignKeys drops a table's foreign keys, and those of other replicas that reference it. A replica loaded from
// pg_dump has them, and the log does not say when the source drops its own.
func dropForeignKeys(ctx context.Context, tx sqltoken.Tx, table string) error {
	schema, name := splitTable(table)
	return execGenerated(ctx, tx, `SELECT string_agg(format('ALTER TABLE %I.%I DROP CONSTRAINT %I', n.nspname, r.relname, k.conname), '; ')
FROM pg_constraint k JOIN pg_class r ON r.oid = k.conrelid JOIN pg_namespace n ON n.oid = r.relnamespace
WHERE k.contype = 'f' AND k.conparentid = 0 AND `+oid+` IN (k.conrelid, k.confrelid)
	AND EXISTS (SELECT FROM `+replica.TablesTable+` WHERE source_schema = n.nspname AND source_table = r.relname)`,
		schema, name)
}

// Rename implements [replica.Tables].
func (tables) Rename(ctx context.Context, tx sqltoken.Tx, from, to string, exists bool) error {
	if !exists {
		return nil
	}
	oldSchema, oldName := splitTable(from)
	schema, name := splitTable(to)
	if oldSchema != schema {
		if err := ensureSchema(ctx, tx, schema); err != nil {
			return err
		}
		if err := replica.Exec(ctx, tx, "ALTER TABLE "+quoteTable(from)+" SET SCHEMA "+quote(schema)); err != nil {
			return err
		}
	}
	if oldName == name {
		return nil
	}
	return replica.Exec(ctx, tx, "ALTER TABLE "+quote(schema)+"."+quote(oldName)+" RENAME TO "+quote(name))
}
