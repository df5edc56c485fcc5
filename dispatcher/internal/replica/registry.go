package replica

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// KeyColumn is a primary-key column and its type at the source.
type KeyColumn struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// registration is a replica's row in TablesTable. key is needed to compute the encoded key of a stored row; it is empty if
// nothing has been written.
type registration struct {
	source   fsm.TableRef
	key      []KeyColumn
	record   *record
	identity identity
	// stored is the text from which those three were read.
	stored string
}

// storedKeyColumn is an element of the column key_columns. The first one carries the record and the identity, which earlier releases
// ignore. Columns of their own would need the privilege to alter the table.
type storedKeyColumn struct {
	KeyColumn
	Record   *record  `json:"replica,omitempty"`
	Identity identity `json:"identity,omitzero"`
}

func (r *registration) decodeKey(text string) error {
	r.stored = text
	var stored []storedKeyColumn
	if err := json.Unmarshal([]byte(text), &stored); err != nil || len(stored) == 0 {
		return err
	}
	r.key, r.record = convert(stored, func(c storedKeyColumn) KeyColumn { return c.KeyColumn }), stored[0].Record
	r.identity = stored[0].Identity
	return nil
}

// encodeKey is the reverse of decodeKey. A replica without a key has not been written, and needs no record or identity.
func (r *registration) encodeKey() (string, error) {
	stored := convert(r.key, func(c KeyColumn) storedKeyColumn { return storedKeyColumn{KeyColumn: c} })
	if len(stored) == 0 {
		return "[]", nil
	}
	stored[0].Record, stored[0].Identity = r.record, r.identity
	text, err := json.Marshal(stored)
	return string(text), err
}

// nameOf returns the name of a source table's replica, or "" if the sink cannot use one.
func (d *Database) nameOf(source fsm.TableRef) string {
	name, err := d.Table(dispatcher.TableName(source))
	if err != nil {
		return ""
	}
	return name
}

// registered returns the zero registration if there is no replica of that name.
func (d *Database) registered(ctx context.Context, tx sqltoken.Tx, table string) (registration, error) {
	var e registration
	var text string
	err := tx.QueryRowContext(ctx, d.sql("SELECT source_schema, source_table, key_columns FROM "+TablesTable+" WHERE name = ?"), table).
		Scan(&e.source.Schema, &e.source.Name, &text)
	if errors.Is(err, sql.ErrNoRows) {
		return registration{}, nil
	}
	if err == nil {
		err = e.decodeKey(text)
	}
	if err != nil {
		return registration{}, fmt.Errorf("read registration of table %s: %w", table, err)
	}
	return e, nil
}

// register records the replica's source table. It rejects a second source table for the same name.
func (d *Database) register(ctx context.Context, tx sqltoken.Tx, table string, source fsm.TableRef) error {
	if registered, err := d.checkRegistered(ctx, tx, table, source); err != nil || registered {
		return err
	}
	return d.exec(ctx, tx, "INSERT INTO "+TablesTable+" (name, source_schema, source_table, key_columns) VALUES (?, ?, ?, '[]')",
		table, source.Schema, source.Name)
}

// checkRegistered reports whether the replica is registered for source. It fails if it is registered for another table.
func (d *Database) checkRegistered(ctx context.Context, tx sqltoken.Tx, table string, source fsm.TableRef) (registered bool, err error) {
	reg, err := d.registered(ctx, tx, table)
	if err == nil && reg.source != source && reg.source != (fsm.TableRef{}) {
		err = tableCollision(table, source, reg.source)
	}
	return reg.source == source, err
}

func keyColumns(pk []dispatcher.Column) []KeyColumn {
	key := make([]KeyColumn, len(pk))
	for i := range pk {
		key[i] = KeyColumn{Name: pk[i].Name, Type: pk[i].Type}
	}
	return key
}

// storeKey replaces a replica's key, and forgets its record and its identity.
func (d *Database) storeKey(ctx context.Context, tx sqltoken.Tx, table string, key []KeyColumn) error {
	return d.storeRegistration(ctx, tx, table, registration{key: key})
}

func (d *Database) storeRegistration(ctx context.Context, tx sqltoken.Tx, table string, r registration) error {
	text, err := r.encodeKey()
	if err != nil {
		return fmt.Errorf("record key of table %s: %w", table, err)
	}
	return d.exec(ctx, tx, "UPDATE "+TablesTable+" SET key_columns = ? WHERE name = ?", text, table)
}
