package postgres

import (
	"context"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// InsertSelected implements [replica.Rows].
func (r rows) InsertSelected(tbl *replica.Layout, columns []string, selection string) string {
	return "INSERT INTO " + quoteTable(tbl.Name) + " (" + r.db.List(columns) + ") OVERRIDING SYSTEM VALUE SELECT " + selection
}

// StagedValue implements [replica.Rows]. Where the types differ, a value passes through the text that a write would have sent.
// concat prints that text, whereas a cast would trim character(n) and add a mask to inet. Only booleans are sent as a cast
// spells them.
func (rows) StagedValue(tbl *replica.Layout, staged *replica.Column, value string) string {
	switch have := tbl.Find(staged.Name); {
	case have.Declared == staged.Declared:
		return value
	case staged.Source == "boolean":
		return value + "::text::" + have.Cast
	default:
		return "CASE WHEN " + value + " IS NOT NULL THEN pg_catalog.concat(" + value + ") END::" + have.Cast
	}
}

// SameKey implements [replica.Rows]. Text needs no operator for the pair of types.
func (rows) SameKey(a, b string) string {
	return a + `::text COLLATE "C" = ` + b + `::text COLLATE "C"`
}

// stagingApart implements [replica.Database.StagingApart]. Publications of schemas exist from version 15 on. The owner of a schema can
// replace the tables in it, so Weir's is used only if that role is trusted.
func stagingApart(ctx context.Context, tx sqltoken.Tx, table, name string) (apart string, published bool, err error) {
	var usable, hasCatalog bool
	err = tx.QueryRowContext(ctx, `SELECT coalesce(
		(SELECT `+isTrusted("nspowner")+` AND has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname::text = $1),
		has_database_privilege(current_database(), 'CREATE')), to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL`,
		replica.StagingSchema).Scan(&usable, &hasCatalog)
	if err == nil && hasCatalog {
		schema, _ := splitTable(table)
		err = tx.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid
			WHERE nspname::text = $1)`, schema).Scan(&published)
	}
	if err != nil || !usable {
		return "", published, err
	}
	return joinTable(replica.StagingSchema, name), published, nil
}
