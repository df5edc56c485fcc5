package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// SQLite has no TRUNCATE, and DELETE leaves no trace in its catalog. A trigger could leave one, but earlier releases refuse to write a table
// that has a trigger. However, a table that is emptied and loaded from an older dump lacks Weir's last write. Each write therefore records
// the last key that it has upserted and the last one that it has deleted, and the rows with those keys yield a trait.
//
// The trait is the hash of these rows XOR a stored mask. A write chooses the mask so that the trait keeps its value. The trait thus changes
// only if someone else or a barrier changes the rows, and no later write hides that.

const lastRowsTable = replica.ReservedPrefix + "last_rows"

const createLastRows = "CREATE TABLE IF NOT EXISTS " + lastRowsTable + ` (
	table_name TEXT NOT NULL COLLATE NOCASE PRIMARY KEY,
	keys       TEXT NOT NULL,
	mask       INTEGER NOT NULL
)`

// lastRows is a table's row in lastRowsTable.
type lastRows struct {
	Upserted []keyPart `json:"upserted,omitempty"`
	Deleted  []keyPart `json:"deleted,omitempty"`

	table string
	trait int64
}

// keyPart is one column of a key. Its value need not be UTF-8.
type keyPart struct {
	Name  string `json:"name"`
	Type  string `json:"type"`
	Value []byte `json:"value"`
}

// readLastRows must run in a transaction. columns are the table's replicated columns.
func readLastRows(ctx context.Context, tx sqltoken.Tx, table string, columns []string) (*lastRows, error) {
	l := &lastRows{table: table}
	var keys []byte
	var mask int64
	err := tx.QueryRowContext(ctx, "SELECT keys, mask FROM "+lastRowsTable+" WHERE table_name = ?", table).Scan(&keys, &mask)
	if errors.Is(err, sql.ErrNoRows) || isPermanent(err) { // a file of an earlier release lacks the table
		return l, nil
	}
	if err == nil {
		err = json.Unmarshal(keys, l)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", lastRowsTable, err)
	}
	hash, err := l.hash(ctx, tx, columns)
	l.trait = hash ^ mask
	return l, err
}

// record stores the last keys of changes that have been written since l was read.
func (l *lastRows) record(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, changes []dispatcher.Change) error {
	l.Upserted = lastKey(tbl, changes, dispatcher.OpUpsert, l.Upserted)
	l.Deleted = lastKey(tbl, changes, dispatcher.OpDelete, l.Deleted)
	hash, err := l.hash(ctx, tx, replicatedColumns(tbl))
	if err != nil {
		return err
	}
	keys, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return replica.Exec(ctx, tx, "INSERT INTO "+lastRowsTable+" (table_name, keys, mask) VALUES (?, ?, ?) "+
		"ON CONFLICT (table_name) DO UPDATE SET keys = excluded.keys, mask = excluded.mask", l.table, string(keys), hash^l.trait)
}

// lastKey returns the key of the last change of a kind. Without one, it returns the earlier key, if the primary key can still find that.
func lastKey(tbl *replica.Layout, changes []dispatcher.Change, op dispatcher.Op, earlier []keyPart) (key []keyPart) {
	for _, change := range slices.Backward(changes) {
		if change.Op != op {
			continue
		}
		for _, c := range change.PK {
			key = append(key, keyPart{Name: c.Name, Type: c.Type, Value: []byte(c.Value.Text)})
		}
		return key
	}
	if len(earlier) != len(tbl.Key) || slices.ContainsFunc(earlier, func(k keyPart) bool { return !tbl.InKey(k.Name) }) {
		return nil
	}
	return earlier
}

// replicatedColumns omits the user's own columns, which the user may write.
func replicatedColumns(tbl *replica.Layout) (names []string) {
	for i := range tbl.Columns {
		if tbl.Columns[i].Source != "" {
			names = append(names, tbl.Columns[i].Name)
		}
	}
	return names
}

func (l *lastRows) hash(ctx context.Context, tx sqltoken.Tx, columns []string) (int64, error) {
	h := fnv.New64a()
	for _, key := range [][]keyPart{l.Upserted, l.Deleted} {
		if len(key) == 0 || len(columns) == 0 {
			continue
		}
		err := printRow(ctx, tx, h, l.table, columns, key)
		if err != nil && !errors.Is(err, sql.ErrNoRows) && !isPermanent(err) { // a column of the key may have been renamed
			return 0, fmt.Errorf("read the last rows of %s: %w", l.table, err)
		}
	}
	return int64(h.Sum64()), nil
}

func printRow(ctx context.Context, tx sqltoken.Tx, w io.Writer, table string, columns []string, key []keyPart) error {
	pk := make([]dispatcher.Column, len(key))
	for i, k := range key {
		pk[i] = dispatcher.Column{Name: k.Name, Type: k.Type, Value: dispatcher.Value{Kind: dispatcher.KindText, Text: string(k.Value)}}
	}
	args, err := bindAll(pk)
	if err != nil {
		return err
	}
	names, values, into := make([]string, len(columns)), make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range columns {
		names[i], into[i] = "+"+quote(columns[i]), &values[i] // the driver parses a bare column as a time if its type suggests that
	}
	query := "SELECT " + strings.Join(names, ", ") + " FROM " + quote(table) + " WHERE " + equalParameters(pk, " AND ")
	if err := tx.QueryRowContext(ctx, query, args...).Scan(into...); err != nil {
		return err
	}
	_, err = fmt.Fprintln(w, values)
	return err
}

// lastRowsTrait reads the trait from one snapshot, whether or not tx is in a transaction.
func lastRowsTrait(ctx context.Context, tx sqltoken.Tx, table string) (trait string, err error) {
	if err := replica.Exec(ctx, tx, "SAVEPOINT "+lastRowsTable); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, replica.Exec(context.WithoutCancel(ctx), tx, "RELEASE "+lastRowsTable)) }()
	var written bool
	err = tx.QueryRowContext(ctx, "SELECT count(*) > 0 FROM "+lastRowsTable+" WHERE table_name = ?", table).Scan(&written)
	if err != nil && !isPermanent(err) {
		return "", err
	}
	last := &lastRows{}
	if written {
		tbl, err := tables{}.Layout(ctx, tx, table)
		if tbl != nil {
			last, err = readLastRows(ctx, tx, table, replicatedColumns(tbl))
		}
		if err != nil {
			return "", err
		}
	}
	return fmt.Sprint("last rows ", last.trait), nil
}
