package postgres

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/copybinary"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// Load implements [replica.Loader] with COPY.
func (r rows) Load(ctx context.Context, s replica.Session, tbl *replica.Layout, changes []dispatcher.Change) error {
	text := &copyText{changes: changes}
	err := r.copyFrom(ctx, s, tbl, changes[0].Columns, textFormat.options, text)
	if _, responded := errors.AsType[*pgconn.PgError](err); responded && text.tooLarge.Load() {
		return replica.ErrFallBack
	}
	return markRejected(err)
}

// The server cancels a statement that outlasts the lease, so a raw page is loaded in parts of about this size at most.
const (
	rawPartRows  = 16 << 10
	rawPartBytes = 3 << 20
)

// copyFormat is one of the formats of COPY.
type copyFormat struct {
	options string
	// rowsEnd returns the length of the fewest leading rows that are longer than size, or of all rows.
	rowsEnd func(rows []byte, size int) int
	file    func(rows []byte) io.Reader
}

//nolint:gochecknoglobals // read-only
var (
	textFormat   = copyFormat{rowsEnd: linesEnd, file: func(rows []byte) io.Reader { return bytes.NewReader(rows) }}
	binaryFormat = copyFormat{options: " (FORMAT binary)", rowsEnd: copybinary.RowsEnd, file: copybinary.File}
)

func linesEnd(rows []byte, size int) int {
	if i := bytes.IndexByte(rows[min(size, len(rows)):], '\n'); i >= 0 {
		return size + i + 1
	}
	return len(rows)
}

// LoadRaw implements [replica.RawLoader].
func (r rows) LoadRaw(ctx context.Context, s replica.Session, tbl *replica.Layout, page *dispatcher.RawPage, proceed func() error) error {
	rest, format := page.Text, textFormat
	if page.Binary != nil {
		rest, format = page.Binary, binaryFormat
	}
	size := min(len(rest)/(page.Rows/rawPartRows+1), rawPartBytes)
	for len(rest) > 0 {
		end := format.rowsEnd(rest, size)
		if err := r.copyFrom(ctx, s, tbl, page.Sample.Columns, format.options, format.file(rest[:end])); err != nil {
			return markRejected(err)
		}
		rest = rest[end:]
		if len(rest) == 0 {
			break
		}
		if err := proceed(); err != nil {
			return err
		}
	}
	return nil
}

func (r rows) copyFrom(
	ctx context.Context, s replica.Session, tbl *replica.Layout, columns []dispatcher.Column, options string, input io.Reader,
) error {
	own, err := ownSession(s)
	if err != nil {
		return err
	}
	statement := "COPY " + quoteTable(tbl.Name) + " (" + r.db.List(replica.Names(columns)) + ") FROM STDIN" + options
	_, err = own.Conn.Conn().PgConn().CopyFrom(ctx, input, statement)
	return err
}

// CanLoad implements [replica.Loader]. It accepts only an ordinary table, which is one with Layout.Only set. Views and
// partitioned tables get upserts.
func (rows) CanLoad(tbl *replica.Layout) bool { return tbl.Only != "" }

// maxLoadedValue is the size of the largest value that is sent with COPY. Encoding a larger one would triple its memory,
// and its transfer could outlast the lease.
const maxLoadedValue = 4 << 20

func isLarge(c dispatcher.Column) bool { return len(c.Value.Text) > maxLoadedValue }

// copyText encodes rows in COPY's text format while the server parses the earlier ones.
type copyText struct {
	changes  []dispatcher.Change
	buffer   []byte
	read     int         // bytes of buffer
	tooLarge atomic.Bool // the driver reads on another goroutine
}

// Read implements [io.Reader].
func (c *copyText) Read(p []byte) (int, error) {
	if c.read == len(c.buffer) {
		c.buffer = c.buffer[:0]
		c.read = 0
		for ; len(c.changes) > 0 && len(c.buffer) < len(p)/2; c.changes = c.changes[1:] {
			if slices.ContainsFunc(c.changes[0].Columns, isLarge) {
				c.tooLarge.Store(true)
				return 0, errors.New("a value is too large for COPY; Weir will use INSERT")
			}
			c.buffer = appendRow(c.buffer, c.changes[0].Columns)
		}
	}
	if len(c.buffer) == 0 {
		return 0, io.EOF
	}
	n := copy(p, c.buffer[c.read:])
	c.read += n
	return n, nil
}

func appendRow(b []byte, row []dispatcher.Column) []byte {
	for i := range row {
		switch v := &row[i].Value; v.Kind {
		case dispatcher.KindNull:
			b = append(b, `\N`...)
		case dispatcher.KindBytes:
			b = hex.AppendEncode(append(b, `\\x`...), replica.Bytes(v.Text))
		case dispatcher.KindBool, dispatcher.KindNumber, dispatcher.KindText:
			b = replica.AppendEscaped(b, v.Text)
		}
		b = append(b, '\t')
	}
	b[len(b)-1] = '\n'
	return b
}
