package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// PostgreSQL picks the closest overload of a function or operator from all schemas of the search path, even if pg_catalog
// comes first. A role that can create objects in any of those schemas could therefore make the sink's user run its code.
//
// Weir's own statements need only pg_catalog. But the user's constraints and indexes may call functions whose bodies need
// other schemas. A new session therefore:
//
//  1. stores its configured path in the setting weir.schemas, and switches to pg_catalog alone (resetPath);
//  2. adds back each configured schema that no untrusted role controls (extendPath);
//  3. locates the metadata tables in the configured path, whether their schema is trusted or not (metadata.go).

// resetPath records the configured path, which comes from the URI, the role or the database, and then replaces it. Its
// first statement still runs under that path, so it qualifies every name.
const resetPath = `SELECT pg_catalog.set_config('weir.schemas', pg_catalog.current_schemas(false)::pg_catalog.text, false);
SET search_path = pg_catalog, pg_temp`

// configuredSchemas is the array of the schemas in the configured path that exist and that the user may use.
const configuredSchemas = "(current_setting('weir.schemas')::name[])"

// isTrusted returns the SQL condition that a role would gain nothing by running code as the session's user. That is so for
// a superuser, for that user, and for its members. The role 0 stands for PUBLIC. The condition uses session_user, because
// the database's owner can change current_user with ALTER DATABASE ... SET role.
func isTrusted(role string) string {
	return `CASE ` + role + ` WHEN 0 THEN false WHEN to_regrole('pg_database_owner')::oid
	THEN pg_has_role((SELECT datdba FROM pg_database WHERE datname = current_database()), session_user, 'MEMBER')
	ELSE pg_has_role(` + role + `, session_user, 'MEMBER') END`
}

// extendPath returns the statement that adds the trusted schemas to the path. The owners of existing objects count too,
// because revoking CREATE does not remove what a role has created.
func extendPath() string {
	return `SELECT set_config('search_path', concat_ws(', ', 'pg_catalog', string_agg(quote_ident(nspname), ', ' ORDER BY place), 'pg_temp'), false)
FROM unnest(` + configuredSchemas + `) WITH ORDINALITY AS path (name, place) JOIN pg_namespace n ON nspname = name
WHERE NOT starts_with(nspname, 'pg_') AND NOT EXISTS (SELECT FROM (
	SELECT nspowner
	UNION SELECT grantee FROM aclexplode(nspacl) WHERE privilege_type = 'CREATE'
	UNION SELECT proowner FROM pg_proc WHERE pronamespace = n.oid
	UNION SELECT oprowner FROM pg_operator WHERE oprnamespace = n.oid
	UNION SELECT typowner FROM pg_type WHERE typnamespace = n.oid AND typtype = 'd'
) AS controlling (id) WHERE NOT ` + isTrusted("id") + `)`
}

// securePath replaces the search path of a new session, and finds the metadata tables in the configured one.
func securePath(ctx context.Context, conn *pgx.Conn) (metadataNames, error) {
	if _, err := conn.Exec(ctx, resetPath+"; "+extendPath()); err != nil {
		return metadataNames{}, err
	}
	return findMetadata(ctx, conn)
}

// pathRule explains in errors why a name is not found.
const pathRule = "Weir leaves a schema out of its search_path if other roles can create objects in it or own functions in it"

// isPathFailure reports whether the body of a function at the sink names an object that the session cannot find. Weir's own
// statements are not nested in others, so their errors have no internal query.
func isPathFailure(e *pgconn.PgError) bool {
	switch e.Code {
	case "42883", "42P01", "42704": // an undefined function or operator, table, or type
		return e.InternalQuery != ""
	default:
		return false
	}
}

func pathFailure(dbName string, e *pgconn.PgError) error {
	return &dispatcher.StopError{
		Reason: replica.ReasonMismatch,
		Text: fmt.Sprintf("a function at the %s fails: %s (in %s); %s",
			dbName, replica.Excerpt(e.Message), replica.Excerpt(e.Where), pathRule),
		NextStep: "run ALTER FUNCTION NAME SET search_path = public, pg_temp there, " +
			"with the function's name and the schemas that it needs, and resume the changefeed",
	}
}
