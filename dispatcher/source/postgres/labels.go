package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/pgtype"
)

// EnumLabels implements [dispatcher.TableReader]. PostgreSQL stores no value with a new label before that label is committed, so
// the catalog has the labels of all delivered rows. The exception is a label, column or table that has been renamed or dropped
// since. The sink then skips the table, and the barrier of that change starts a new copy.
func (r *trackedReader) EnumLabels(ctx context.Context) (map[string][]string, error) {
	name, byColumn := r.access.name, map[string][]string{}
	return byColumn, r.access.upstream.loc.query(ctx, fmt.Sprintf("read the enum labels of table %v", name), func(conn *pgconn.PgConn) error {
		rows, err := queryParams(ctx, conn, pgtype.EnumColumnsQuery, name.Schema, name.Name)
		for _, row := range rows {
			var labels []string
			err = errors.Join(err, json.Unmarshal(row[1], &labels))
			byColumn[row.at(0)] = labels
		}
		return err
	})
}
