package mysql

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// CanLoad implements [replica.Loader]. It accepts every table, because all column types that pass isLossless parse a field
// of a file in the same way as a value in a statement.
func (rows) CanLoad(*replica.Layout) bool { return true }

// Load implements [replica.Loader] with LOAD DATA LOCAL. That statement does not fail on a duplicate key or on a value that
// does not fit. It skips the row or changes the value, and adds a warning. Load therefore returns [replica.ErrFallBack]
// after any warning, which rolls the transaction back.
func (rows) Load(ctx context.Context, s replica.Session, tbl *replica.Layout, changes []dispatcher.Change) error {
	sess, ok := s.(*session)
	if !ok {
		return fmt.Errorf("%v does not belong to this server", s)
	}
	changes = tbl.UnwrapDomains(changes)
	file, ok := encodeFile(tbl, changes)
	if !ok {
		return replica.ErrFallBack
	}
	// The driver's registry of readers is global, and a server can request any name from it, so the name must not be
	// guessable.
	name := rand.Text()
	mysql.RegisterReaderHandler(name, func() io.Reader { return bytes.NewReader(file) })
	defer mysql.DeregisterReaderHandler(name)
	_, err := sess.ExecContext(ctx, loadStatement(name, tbl, changes[0].Columns), nil)
	if _, rejected := errors.AsType[*mysql.MySQLError](err); rejected { // for example, because local_infile is off
		return fmt.Errorf("%w: %w", replica.ErrFallBack, err)
	}
	if err != nil {
		return err
	}
	counts, err := sess.row(ctx, "SELECT ROW_COUNT(), @@warning_count")
	if err == nil && !slices.Equal(counts, []string{fmt.Sprint(len(changes)), "0"}) {
		return replica.ErrFallBack
	}
	return err
}

// loadStatement reads binary columns as hexadecimal, because the file is UTF-8.
func loadStatement(reader string, tbl *replica.Layout, columns []dispatcher.Column) string {
	var fields, sets []string
	for i, c := range columns {
		field := quote(c.Name)
		if kindOf(c.Type) == kindBytes {
			field = fmt.Sprintf("@weir_field%d", i)
			sets = append(sets, quote(c.Name)+" = UNHEX("+field+")")
		}
		fields = append(fields, field)
	}
	statement := "LOAD DATA LOCAL INFILE 'Reader::" + reader + "' INTO TABLE " + quote(tbl.Name) +
		" CHARACTER SET utf8mb4 (" + strings.Join(fields, ", ") + ")"
	if len(sets) > 0 {
		statement += " SET " + strings.Join(sets, ", ")
	}
	return statement
}

// encodeFile encodes rows for LOAD DATA. It returns false if a value is too large or invalid. Ordinary statements then
// write it, or report why they cannot.
func encodeFile(tbl *replica.Layout, changes []dispatcher.Change) (file []byte, ok bool) {
	size := 0
	for i := range changes {
		for j := range changes[i].Columns {
			n := len(changes[i].Columns[j].Value.Text)
			size += n + 2
			if n >= largeValue {
				return nil, false
			}
		}
	}
	file, kinds := make([]byte, 0, size), make([]kindCache, len(changes[0].Columns))
	for i := range changes {
		for j := range changes[i].Columns {
			c := &changes[i].Columns[j]
			file, ok = appendField(file, kinds[j].of(c.Type), c, tbl)
			if !ok {
				return nil, false
			}
			file = append(file, '\t')
		}
		file[len(file)-1] = '\n'
	}
	return file, utf8.Valid(file) // the server would read an incomplete character together with the next delimiter
}

func appendField(b []byte, k kind, c *dispatcher.Column, tbl *replica.Layout) (_ []byte, ok bool) {
	if (k == kindText || k == kindInteger) && c.Value.Kind != dispatcher.KindNull { // bindAs would only allocate
		return replica.AppendEscaped(b, c.Value.Text), true
	}
	value, err := bindAs(k, c, tbl)
	switch v := value.(type) {
	case string:
		return replica.AppendEscaped(b, v), true
	case []byte:
		return hex.AppendEncode(b, v), true
	case bool:
		if v {
			return append(b, '1'), true
		}
		return append(b, '0'), true
	default:
		return append(b, `\N`...), err == nil
	}
}
