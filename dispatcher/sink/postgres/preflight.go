package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

func (l *location) describe() string { return fmt.Sprintf("database %s at %s", l.Name, l.Hosts) }

// explainRefusal explains a connection that the server has refused for a lasting cause.
func (l *location) explainRefusal(uri string, err error) (preflight.Problem, bool) {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return preflight.Problem{}, false
	}
	user, database := quote(l.config.User), quote(l.Name)
	p := preflight.Problem{Reason: replica.ReasonDenied, Detail: fmt.Sprintf("the sink, %s, refused the connection: %s", l.describe(), e.Message)}
	switch e.Code {
	case "3D000": // invalid_catalog_name
		p.Reason, p.Remedy = replica.ReasonInvalidSink, fmt.Sprintf("correct the sink URI, or run CREATE DATABASE %s OWNER %s", database, user)
	case "28P01": // invalid_password
		origin, nextStep := libpq.ExplainPassword(uri, l.refusedConfig(err))
		p.Detail, p.Remedy = p.Detail+"; "+origin, nextStep
	case "28000": // invalid_authorization_specification
		p.Remedy = "check that role " + user + " exists, may log in, and is allowed in the server's pg_hba.conf"
	case "42501": // insufficient_privilege
		p.Remedy = fmt.Sprintf("run GRANT CONNECT ON DATABASE %s TO %s", database, user)
	default:
		return preflight.Problem{}, false
	}
	return p, true
}

// The metadata tables are created in the first schema of the configured path that the user may use.
const sessionQuery = `SELECT current_user, pg_catalog.pg_is_in_recovery(), pg_catalog.current_setting('transaction_read_only') = 'on',
	coalesce(` + configuredSchemas + `[1], ''), coalesce(pg_catalog.has_schema_privilege(` + configuredSchemas + `[1], 'CREATE'), false),
	coalesce((SELECT nspname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
		WHERE c.oid = ` + fenceOID + `), '')`

// checkPrivileges checks that the user can write the metadata tables, and write or create the replicas.
func (l *location) checkPrivileges(ctx context.Context, conn *sql.Conn, tables []dispatcher.TableName) ([]preflight.Problem, error) {
	var standby, readOnly, mayCreate bool
	var currentSchema, metadataSchema string
	c := privilegeCheck{loc: l, granted: map[string]bool{}}
	err := conn.QueryRowContext(ctx, sessionQuery).Scan(&c.user, &standby, &readOnly, &currentSchema, &mayCreate, &metadataSchema)
	if err != nil {
		return nil, err
	}
	switch {
	case standby:
		c.problems = append(c.problems, preflight.Problem{
			Reason: replica.ReasonUnwritable, Detail: "the sink, " + l.describe() + ", is a standby",
			Remedy: "promote it, or use the host and port of its primary",
		})
	case readOnly:
		c.problems = append(c.problems, preflight.Problem{
			Reason: replica.ReasonUnwritable, Detail: fmt.Sprintf("user %s has default_transaction_read_only in the sink, %s", c.user, l.describe()),
			Remedy: fmt.Sprintf("run ALTER ROLE %s IN DATABASE %s SET default_transaction_read_only = off", quote(c.user), quote(l.Name)),
		})
	}
	switch {
	case metadataSchema != "":
		for _, name := range []string{sqltoken.FenceTable, replica.TablesTable} {
			tables = append(tables, dispatcher.TableName{Schema: metadataSchema, Name: name})
		}
	case currentSchema == "":
		c.problems = append(c.problems, preflight.Problem{
			Reason: replica.ReasonDenied,
			Detail: fmt.Sprintf("user %s has no schema in its search_path at the sink, %s, to hold Weir's metadata tables", c.user, l.describe()),
			Remedy: "run CREATE SCHEMA AUTHORIZATION " + quote(c.user) + ", or add search_path=SCHEMA to the sink URI",
		})
	case !mayCreate:
		c.denyCreate(currentSchema)
	}
	err = c.checkTables(ctx, conn, tables)
	return c.problems, err
}

// checkDurability warns of a server that acknowledges commits before they are on disk.
func (l *location) checkSettings(ctx context.Context, conn *sql.Conn) (warnings []preflight.Problem, err error) {
	var fsync bool
	var publication sql.NullString
	err = conn.QueryRowContext(ctx, "SELECT pg_catalog.current_setting('fsync')::bool, (SELECT min(pubname::text) FROM pg_publication WHERE puballtables)").
		Scan(&fsync, &publication)
	if err == nil && !fsync {
		warnings = append(warnings, libpq.WithoutFsync("the server of the sink, "+l.describe()+","))
	}
	if publication.Valid {
		warnings = append(warnings, preflight.Problem{
			Reason: replica.ReasonSideEffect, Warning: true,
			Detail: fmt.Sprintf("publication %s at the sink is FOR ALL TABLES, so Weir's own tables and staging tables would stop its subscribers",
				publication.String),
			Remedy: "publish the replicas or their schemas instead",
		})
	}
	return warnings, err
}

// privilegeCheck collects the privileges that a user lacks.
type privilegeCheck struct {
	loc      *location
	user     string
	problems []preflight.Problem
	granted  map[string]bool // the statements that a remedy already has
}

// deny reports a missing privilege once.
func (c *privilegeCheck) deny(table, action, privilege string) {
	grant := "GRANT " + privilege + " TO " + quote(c.user)
	if c.granted[grant] {
		return
	}
	c.granted[grant] = true
	c.problems = append(c.problems, preflight.Problem{
		Reason: replica.ReasonDenied, Table: table, Remedy: "run " + grant,
		Detail: fmt.Sprintf("user %s may not %s at the sink, %s", c.user, action, c.loc.describe()),
	})
}

func (c *privilegeCheck) denyCreate(schema string) {
	c.deny("", "create tables in schema "+schema, "USAGE, CREATE ON SCHEMA "+quote(schema))
}

const privilegesQuery = `SELECT s, t, n.oid IS NOT NULL, c.oid IS NOT NULL,
	pg_catalog.has_database_privilege(pg_catalog.current_database(), 'CREATE'),
	coalesce(pg_catalog.has_schema_privilege(n.oid, 'USAGE'), false), coalesce(pg_catalog.has_schema_privilege(n.oid, 'CREATE'), false),
	coalesce(pg_catalog.has_any_column_privilege(c.oid, 'SELECT') AND pg_catalog.has_any_column_privilege(c.oid, 'INSERT')
		AND pg_catalog.has_any_column_privilege(c.oid, 'UPDATE') AND pg_catalog.has_table_privilege(c.oid, 'DELETE'), false),
	coalesce(pg_catalog.pg_has_role(c.relowner, 'USAGE'), false)
FROM ROWS FROM (pg_catalog.unnest($1::text[]), pg_catalog.unnest($2::text[])) AS wanted (s, t)
	LEFT JOIN pg_catalog.pg_namespace n ON n.nspname = s LEFT JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = t
ORDER BY 1, 2`

// tablePrivileges is a row of privilegesQuery.
type tablePrivileges struct {
	name                                dispatcher.TableName
	schemaExists, exists                bool
	createSchema, useSchema, createHere bool
	write, owner                        bool
}

func (c *privilegeCheck) checkTables(ctx context.Context, conn *sql.Conn, tables []dispatcher.TableName) (err error) {
	var schemas, names []string
	for _, t := range tables {
		schemas = append(schemas, t.Ref().Schema)
		names = append(names, t.Name)
	}
	rows, err := conn.QueryContext(ctx, privilegesQuery, schemas, names)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var t tablePrivileges
		err := rows.Scan(&t.name.Schema, &t.name.Name, &t.schemaExists, &t.exists, &t.createSchema, &t.useSchema, &t.createHere, &t.write, &t.owner)
		if err != nil {
			return err
		}
		c.checkTable(&t)
	}
	return rows.Err()
}

func (c *privilegeCheck) checkTable(t *tablePrivileges) {
	schema, quoted := t.name.Schema, quote(t.name.Schema)+"."+quote(t.name.Name)
	switch {
	case !t.schemaExists && !t.createSchema:
		c.deny("", "create schema "+schema, "CREATE ON DATABASE "+quote(c.loc.Name))
	case t.schemaExists && !t.exists && (!t.useSchema || !t.createHere):
		c.denyCreate(schema)
	case t.exists && !t.useSchema:
		c.deny("", "use schema "+schema, "USAGE ON SCHEMA "+quote(schema))
	}
	_, reserved := sinkTable(t.name)
	switch {
	case t.exists && !t.write:
		c.deny(t.name.String(), "write table "+t.name.String(), "SELECT, INSERT, UPDATE, DELETE, TRUNCATE ON TABLE "+quoted)
	case t.exists && !t.owner && reserved == nil:
		c.problems = append(c.problems, preflight.Problem{
			Reason: replica.ReasonDenied, Warning: true,
			Detail: fmt.Sprintf("user %s does not own table %v at the sink, so it cannot apply schema changes to it", c.user, t.name),
			Remedy: "run ALTER TABLE " + quoted + " OWNER TO " + quote(c.user),
		}.Of(t.name))
	}
}
