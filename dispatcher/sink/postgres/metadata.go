package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// The metadata tables are in a schema of the configured search path, which the session leaves out of its own path if
// another role controls it (see searchpath.go). Statements must therefore name that schema. Packages replica and sqltoken
// cannot, because they serve every kind of database, and build their statements before a connection exists.
//
// Each session therefore locates the tables when it connects (findMetadata), and inserts their schema into each statement
// that it sends (qualify).

// metadataNames says where a session finds the metadata tables.
type metadataNames struct {
	// schemas maps a table to its quoted schema. It lacks the tables for which the configured path has no schema.
	schemas map[string]string
	// installed is set if the fence table existed. If it did not, the result must not be kept, because a new schema or
	// privilege can change where the tables will be created.
	installed bool
}

// fenceOID is metadataOID for the fence table.
const fenceOID = "to_regclass(current_setting('weir." + sqltoken.FenceTable + "'))"

// metadataOID returns the expression for the OID of a metadata table, which is NULL if the table does not exist. name is an
// expression.
func metadataOID(name string) string { return "to_regclass(current_setting('weir.' || " + name + "))" }

// canRunCode is the condition that using the relation c may evaluate an expression of its owner. No table that Weir creates
// meets it.
const canRunCode = `(c.relkind <> 'r' OR c.relchecks > 0 OR c.relrowsecurity OR c.relispartition
	OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid) OR EXISTS (SELECT FROM pg_rewrite WHERE ev_class = c.oid)
	OR EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid) OR EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid = c.oid)
	OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND (indexprs IS NOT NULL OR indpred IS NOT NULL))
	OR EXISTS (SELECT FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
		WHERE attrelid = c.oid AND (atthasdef OR typnamespace <> 'pg_catalog'::regnamespace)))`

// metadataQuery looks up each table as the server would with the configured path: in the first schema that has it, or else in
// the first schema, where it is created. It stores the result in the settings that metadataOID reads.
func metadataQuery() string {
	return `SELECT name, coalesce(home, ''), found.oid IS NOT NULL, coalesce(suspect, ''),
	set_config('weir.' || name, concat(quote_ident(home) || '.', name), false)
FROM unnest($1::text[]) AS name LEFT JOIN LATERAL (
	SELECT c.oid, nspname, CASE WHEN NOT ` + isTrusted("c.relowner") + ` AND ` + canRunCode + ` THEN pg_get_userbyid(c.relowner) END AS suspect
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.relname = name::name AND nspname = ANY (` + configuredSchemas + `) ORDER BY array_position(` + configuredSchemas + `, nspname) LIMIT 1
) AS found ON true, coalesce(nspname, ` + configuredSchemas + `[1]) AS home`
}

// findMetadata locates the metadata tables. It accepts a plain table of another role, because an administrator may create the
// tables, and several sink users may share them.
func findMetadata(ctx context.Context, conn *pgx.Conn) (metadataNames, error) {
	m := metadataNames{schemas: map[string]string{}}
	rows, err := conn.Query(ctx, metadataQuery(), []string{
		sqltoken.FenceTable, sqltoken.LockTable, replica.TablesTable, replica.DDLTable, replica.SyncPointTable,
		replica.LedgerTable, replica.BarrierTable, replica.GapTable, replica.BegunTable,
	})
	if err != nil {
		return m, err
	}
	var name, schema, suspect string
	var exists bool
	_, err = pgx.ForEachRow(rows, []any{&name, &schema, &exists, &suspect, nil}, func() error {
		if suspect != "" {
			return &dispatcher.StopError{
				Reason: replica.ReasonSideEffect,
				Text: fmt.Sprintf("%s.%s at the sink belongs to role %s, and is not a plain table, so using it could run that role's code",
					quote(schema), name, quote(suspect)),
				NextStep: "drop it, or remove its triggers, rules, checks, defaults and other expressions, and resume the changefeed",
			}
		}
		if schema != "" {
			m.schemas[name] = quote(schema)
		}
		m.installed = m.installed || (exists && name == sqltoken.FenceTable)
		return nil
	})
	return m, err
}

// checkHasSchema rejects a configured path without a usable schema. The server would try to create the tables in pg_catalog.
func checkHasSchema(ctx context.Context, conn *sql.Conn) error {
	var has bool
	err := conn.QueryRowContext(ctx, "SELECT cardinality("+configuredSchemas+") > 0").Scan(&has)
	if err != nil || has {
		return err
	}
	return &replica.Error{
		Reason: replica.ReasonDenied,
		Text:   "no schema has been selected for Weir's tables at the sink",
		NextStep: "grant the agent's user USAGE and CREATE on a schema of its search_path, " +
			"or add search_path=SCHEMA to the sink URI",
	}
}

// qualify adds the schema to each metadata table that a statement names after a keyword such as FROM. Names and values from
// the source are always quoted, and quoted text is left alone.
func (m metadataNames) qualify(statement string) string {
	if !strings.Contains(statement, replica.ReservedPrefix) {
		return statement
	}
	var qualified strings.Builder
	qualified.Grow(len(statement))
	var previous string
	for rest := statement; rest != ""; {
		token := firstToken(rest)
		rest = rest[len(token):]
		if introducesTable(previous) && m.schemas[token] != "" {
			qualified.WriteString(m.schemas[token] + ".")
		}
		qualified.WriteString(token)
		if strings.TrimSpace(token) != "" {
			previous = token
		}
	}
	return qualified.String()
}

func introducesTable(word string) bool {
	return slices.Contains([]string{"FROM", "JOIN", "INTO", "UPDATE", "EXISTS"}, word)
}

// firstToken returns the first token of a statement: a quoted text, a word, or a single other byte. It needs no escapes. A
// doubled quote is read as the end of one quoted text and the start of the next, and the function literal never escapes a
// quote with a backslash.
func firstToken(text string) string {
	if text[0] == '"' || text[0] == '\'' {
		if end := strings.IndexByte(text[1:], text[0]); end >= 0 {
			return text[:end+2]
		}
		return text
	}
	for end := range len(text) { // strings.IndexAny would build its set of bytes again for each token
		switch text[end] {
		case ' ', '\t', '\n', '"', '\'', '(', ')', ',', ';':
			return text[:max(end, 1)]
		}
	}
	return text
}
