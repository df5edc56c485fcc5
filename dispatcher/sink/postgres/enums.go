package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// enums implements [replica.Enums].
type enums struct{}

// Columns implements [replica.Enums].
func (enums) Columns(ctx context.Context, tx sqltoken.Tx, table string) (found []replica.EnumColumn, err error) {
	schema, name := splitTable(table)
	rows, err := tx.QueryContext(ctx, pgtype.EnumColumnsQuery, schema, name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var col replica.EnumColumn
		var labels []byte
		if err := rows.Scan(&col.Name, &labels, &col.Type); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(labels, &col.Labels); err != nil {
			return nil, err
		}
		found = append(found, col)
	}
	return found, rows.Err()
}

// Additions implements [replica.Enums].
func (enums) Additions(have *replica.EnumColumn, source []string) (statements []string) {
	place := ""
	if len(have.Labels) > 0 {
		place = " BEFORE " + literal(have.Labels[0])
	}
	for _, label := range source {
		if !slices.Contains(have.Labels, label) {
			statements = append(statements, "ALTER TYPE "+have.Type+" ADD VALUE IF NOT EXISTS "+literal(label)+place)
		}
		place = " AFTER " + literal(label)
	}
	return statements
}
