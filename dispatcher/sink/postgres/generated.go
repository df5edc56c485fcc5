package postgres

import (
	"context"
	"encoding/json"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// dropExpression implements [replica.Database.DropExpression].
func dropExpression(ctx context.Context, tx sqltoken.Tx, table, column string) error {
	return replica.Exec(ctx, tx, "ALTER TABLE "+quoteTable(table)+" ALTER COLUMN "+quote(column)+" DROP EXPRESSION")
}

// expressions implements [replica.Database.Expressions]. The result is compared with the source's text. PostgreSQL prints a
// name with its schema unless that is in the search path, so the query temporarily uses the same path as the source's
// sessions.
func expressions(ctx context.Context, tx sqltoken.Tx, table string) (byColumn map[string]string, err error) {
	var path, text string
	if err := tx.QueryRowContext(ctx, "SELECT current_setting('search_path')").Scan(&path); err != nil {
		return nil, err
	}
	if err := replica.Exec(ctx, tx, "SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL quote_all_identifiers = off"); err != nil {
		return nil, err
	}
	schema, name := splitTable(table)
	err = tx.QueryRowContext(ctx, `SELECT coalesce(json_object_agg(attname, pg_get_expr(adbin, adrelid)), '{}')::text
FROM pg_attrdef JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum WHERE adrelid = `+oid+` AND attgenerated <> ''`,
		schema, name).Scan(&text)
	if err != nil {
		return nil, err
	}
	if err := replica.Exec(ctx, tx, "SELECT set_config('search_path', $1, true)", path); err != nil {
		return nil, err
	}
	err = json.Unmarshal([]byte(text), &byColumn)
	return byColumn, err
}
