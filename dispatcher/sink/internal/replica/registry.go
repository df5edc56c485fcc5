package replica

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// KeyColumn is a primary-key column and its type at the source.
type KeyColumn struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// entry is what is noted of a replica: the table of the source that it belongs to, and its key columns, which are needed
// to tell the key bytes of a row from the row alone; none if nothing was ever written.
type entry struct {
	source fsm.TableRef
	key    []KeyColumn
}

// registered returns the zero entry if there is no replica of that name.
func (d *Database) registered(ctx context.Context, tx sqltoken.Tx, table string) (entry, error) {
	var e entry
	var text string
	err := tx.QueryRowContext(ctx, d.sql("SELECT source_schema, source_table, key_columns FROM "+TablesTable+" WHERE name = ?"), table).
		Scan(&e.source.Schema, &e.source.Name, &text)
	if errors.Is(err, sql.ErrNoRows) {
		return entry{}, nil
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), &e.key)
	}
	if err != nil {
		return entry{}, fmt.Errorf("read registration of table %s: %w", table, err)
	}
	return e, nil
}

// register notes which source table the replica belongs to, and refuses a second one under the same name.
func (d *Database) register(ctx context.Context, tx sqltoken.Tx, table string, source fsm.TableRef) error {
	if noted, err := d.belongs(ctx, tx, table, source); err != nil || noted {
		return err
	}
	return d.exec(ctx, tx, "INSERT INTO "+TablesTable+" (name, source_schema, source_table, key_columns) VALUES (?, ?, ?, '[]')", table, source.Schema, source.Name)
}

// belongs says whether the replica is noted as that of a source table. It refuses one that is that of another.
func (d *Database) belongs(ctx context.Context, tx sqltoken.Tx, table string, source fsm.TableRef) (noted bool, err error) {
	there, err := d.registered(ctx, tx, table)
	if err == nil && there.source != source && there.source != (fsm.TableRef{}) {
		err = tableCollision(table, source, there.source)
	}
	return there.source == source, err
}

// recordKey notes the key columns of the table if they differ from what is noted.
func (d *Database) recordKey(ctx context.Context, tx sqltoken.Tx, table string, pk []dispatcher.Column) error {
	have, err := d.registered(ctx, tx, table)
	if err != nil {
		return err
	}
	key := make([]KeyColumn, len(pk))
	for i := range pk {
		key[i] = KeyColumn{Name: pk[i].Name, Type: pk[i].Type}
	}
	if slices.Equal(have.key, key) {
		return nil
	}
	return d.storeKey(ctx, tx, table, key)
}

func (d *Database) storeKey(ctx context.Context, tx sqltoken.Tx, table string, key []KeyColumn) error {
	text, err := json.Marshal(key)
	if err != nil {
		return fmt.Errorf("record key of table %s: %w", table, err)
	}
	return d.exec(ctx, tx, "UPDATE "+TablesTable+" SET key_columns = ? WHERE name = ?", string(text), table)
}
