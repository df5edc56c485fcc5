// Package pgkey chooses the index that identifies the rows of a PostgreSQL table. The source, the sink and verifications run the
// same query, so that they agree on the key of a replica that pg_dump has created.
package pgkey

import (
	_ "embed" // the query
	"strings"
)

//go:embed index.sql
var indexQuery string

// IndexQuery returns the query for the oid of a table's primary key, or else of a unique index that could be one. table is an
// SQL expression for the table's oid. The query returns no row if there is no such index.
func IndexQuery(table string) string { return strings.ReplaceAll(indexQuery, "table_oid", table) }
