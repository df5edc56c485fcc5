package verify

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"slices"
)

// key is a primary key: the canonical text of its columns in the source's index order, each preceded by its length.
type key string

const lengthBytes = 4

func appendValue(to, value []byte) []byte {
	return append(binary.BigEndian.AppendUint32(to, uint32(len(value))), value...)
}

func (k key) values() (values []string) {
	for rest := string(k); len(rest) >= lengthBytes; {
		end := min(lengthBytes+int(binary.BigEndian.Uint32([]byte(rest[:lengthBytes]))), len(rest))
		values = append(values, rest[lengthBytes:end])
		rest = rest[end:]
	}
	return values
}

// row is what the comparison keeps of a row. It has a hash instead of the values, so that memory does not depend on the
// width of a table.
type row struct {
	key key
	// digest is a hash of all values. It is odd, so that zero can stand for a row that does not exist.
	digest uint64
	// version is a hash of xmin, the transaction that wrote the row at the source.
	version uint64
	bytes   int
}

// end is one side of the comparison: the source's table or its replica.
type end struct {
	product Product
	atSink  bool
	layout  *Layout
	// columns lists the compared columns, beginning with those of the key in the source's index order. order has the
	// indexes of the key's columns in this end's index order.
	columns []Column
	forms   []form
	order   []int
	// seed is random, so that a collision of two digests does not repeat in the next run.
	seed maphash.Seed
}

// keysOnly returns an end that reads no other columns.
func (e *end) keysOnly() *end {
	narrow := *e
	narrow.columns = e.columns[:len(e.order)]
	return &narrow
}

// read appends the rows of a query.
func (e *end) read(ctx context.Context, conn Conn, rows []row, sql string, args []any) ([]row, error) {
	var hash maphash.Hash
	hash.SetSeed(e.seed)
	keyText, scratch := []byte(nil), make([]byte, 0, 64)
	err := conn.Query(ctx, sql, args, func(values [][]byte) error {
		if len(values) < len(e.columns) { // the source's connections drop the values of a row that exceeds their limit
			return errors.New("a row is too large to be read")
		}
		var r row
		var length [lengthBytes]byte
		hash.Reset()
		keyText = keyText[:0]
		for i, value := range values[:len(e.columns)] {
			binary.BigEndian.PutUint32(length[:], ^uint32(0)) // NULL
			if value != nil {
				value = e.forms[i].canonical(value, e.atSink, &scratch)
				binary.BigEndian.PutUint32(length[:], uint32(len(value)))
			}
			_, _ = hash.Write(length[:]) // it cannot fail
			_, _ = hash.Write(value)
			r.bytes += len(value)
			if i < len(e.order) {
				keyText = appendValue(keyText, value)
			}
		}
		if e.product == SQLite && string(values[len(e.columns)]) != "0" { // see hasWrongClass
			_ = hash.WriteByte(0)
		}
		r.key, r.digest = key(keyText), hash.Sum64()|1
		if !e.atSink {
			r.version = maphash.Bytes(e.seed, values[len(e.columns)])
		}
		rows = append(rows, r)
		return nil
	})
	return rows, err
}

func (e *end) readRange(ctx context.Context, conn Conn, after, through key, limit int) ([]row, error) {
	sql, args := e.rangeQuery(after, through, limit)
	return e.read(ctx, conn, nil, sql, args)
}

// keysPerLookUp keeps a query of the widest key within every database's limit on parameters.
const keysPerLookUp = 500

// lookUp returns the rows with the keys. It can return others too, whose keys are equal but spelled differently.
func (e *end) lookUp(ctx context.Context, conn Conn, keys []key) (map[key]row, error) {
	found := make(map[key]row, len(keys))
	for chunk := range slices.Chunk(keys, keysPerLookUp) {
		if err := e.lookUpChunk(ctx, conn, chunk, found); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// lookUpChunk adds the rows with the given keys to found. A key that comes from the other end may be invalid for this end's
// type, such as an unknown enum label, which makes PostgreSQL reject the whole query. lookUpChunk then bisects the keys
// until the invalid one is alone, and treats its row as absent.
func (e *end) lookUpChunk(ctx context.Context, conn Conn, keys []key, found map[key]row) error {
	if e.product == PostgreSQL {
		if err := conn.Exec(ctx, "RELEASE locking; SAVEPOINT locking"); err != nil {
			return err
		}
	}
	sql, args := e.lookUpQuery(keys)
	rows, err := e.read(ctx, conn, nil, sql, args)
	for _, r := range rows {
		found[r.key] = r
	}
	if e.product != PostgreSQL || !hasState(err, stateBadValue) {
		return err
	}
	if err := conn.Exec(ctx, "ROLLBACK TO locking"); err != nil {
		return err
	}
	if len(keys) == 1 {
		return e.checkKeyIsCause(ctx, conn, keys[0], err)
	}
	if err := e.lookUpChunk(ctx, conn, keys[:len(keys)/2], found); err != nil {
		return err
	}
	return e.lookUpChunk(ctx, conn, keys[len(keys)/2:], found)
}

// checkKeyIsCause returns nil if the key itself is invalid, and otherwise failure. A stored value that cannot be converted
// to UTF-8 causes an error of the same class, but its row does exist, and must not be treated as absent.
func (e *end) checkKeyIsCause(ctx context.Context, conn Conn, k key, failure error) error {
	s, values := &statement{end: e}, k.values()
	sql := "SELECT " + s.tuple(func(i int) string { return s.value(i, values[i]) })
	if err := conn.Query(ctx, sql, s.args, func([][]byte) error { return nil }); !hasState(err, stateBadValue) {
		return failure
	}
	return conn.Exec(ctx, "ROLLBACK TO locking")
}

func keysOf(rows []row) []key {
	keys := make([]key, len(rows))
	for i := range rows {
		keys[i] = rows[i].key
	}
	return keys
}

// checksum sums the rows' digests. A sum does not depend on the order of the rows, in which the two ends may differ.
func checksum(rows []row) (sum uint64) {
	for i := range rows {
		sum += rows[i].digest
	}
	return sum
}
