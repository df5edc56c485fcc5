package postgres

import (
	"strings"

	"github.com/weir-project/weir/dispatcher/sink/internal/replica"
)

// InsertFrom implements [replica.Rows]. Where the types differ, a value passes through the text that a write would have sent.
// concat prints that text, whereas a cast would trim character(n) and add a mask to inet. Only booleans are sent as a cast
// spells them.
func (r rows) InsertFrom(tbl *replica.Layout, staging string, columns []replica.Column) string {
	values := make([]string, len(columns))
	for i := range columns {
		have, value := tbl.Find(columns[i].Name), quote(columns[i].Name)
		switch {
		case have.Declared == columns[i].Declared:
		case columns[i].Source == "boolean":
			value += "::text::" + have.Cast
		default:
			value = "CASE WHEN " + value + " IS NOT NULL THEN pg_catalog.concat(" + value + ") END::" + have.Cast
		}
		values[i] = value
	}
	return "INSERT INTO " + quoteTable(tbl.Name) + " (" + r.db.ListColumns(columns) + ") OVERRIDING SYSTEM VALUE SELECT " +
		strings.Join(values, ", ") + " FROM ONLY " + quoteTable(staging)
}
