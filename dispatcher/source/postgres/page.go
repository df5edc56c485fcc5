package postgres

import (
	"bytes"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/copybinary"
	"github.com/weir-project/weir/dispatcher/internal/copytext"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

// A page collects its rows either as changes, or as the text that a PostgreSQL sink would make of those changes for COPY (see
// [dispatcher.RawPage]). Both come from the same query, and the sink's server receives the same bytes, so the replica does not
// depend on the form. A raw page turns into changes at the first row that is very large or invalid, so only one path has to handle
// those.
//
// If the sink asks for it, a raw page has the server's binary values instead, which neither server has to print or parse. Such a
// page cannot turn into changes, so it is abandoned at a very large row. Its query selects the key a second time, as text, for the
// cursor and the span.

const (
	// rowsPerBlock is how many rows share the allocation of their columns.
	rowsPerBlock = 64
	// maxRawRow bounds the bytes of a row in a raw page.
	maxRawRow = 1 << 20
	// Raw rows take less memory, so a page holds more of them, which saves commits at the sink. It holds at most rawGrowth times
	// as many, because the sink may have to decode them.
	rawGrowth = 4
)

// page is the result of one query.
type page struct {
	shape *rowShape
	span  fsm.Span // of the gap
	raw   bool
	// binary is set if lines has the binary format. abandoned says that such a page has met a row that it cannot hold.
	binary, abandoned bool

	// The rows within span are in lines if raw is set, and otherwise in changes. kept counts them.
	lines   []byte
	changes []dispatcher.Change
	kept    int

	rows, bytes int      // of all rows read; bytes estimates their memory
	lastKey     [][]byte // the key of the last row read, in the order of shape.key
	done        bool
	readUpTo    uint64 // if done; see [dispatcher.CopyProgress]

	text    textArena
	columns []dispatcher.Column // allocated and not yet used
}

// add reads a row, and keeps it if it lies within the span.
func (p *page) add(values [][]byte) *changelog.Problem {
	row := values[:len(p.shape.columns)]
	size := 0
	for _, value := range row {
		size += len(value)
	}
	p.rows++
	decoded := changeOverhead + len(row)*columnOverhead + size
	for i, at := range p.shape.key {
		if p.binary {
			at = len(row) + i
		}
		p.lastKey[i] = append(p.lastKey[i][:0], values[at]...)
	}
	if p.binary {
		p.abandoned = size > maxRawRow || !p.addBinary(row)
		p.bytes += max(size+4*len(row), decoded/rawGrowth)
		return nil
	}
	if p.raw {
		if size <= maxRawRow && p.addLine(values) {
			p.bytes += max(size+len(values), decoded/rawGrowth)
			return nil
		}
		if problem := p.decodeLines(); problem != nil {
			return problem
		}
	}
	p.bytes += decoded
	return p.addChange(values)
}

func (p *page) allocate(n int) []dispatcher.Column {
	if len(p.columns) < n {
		p.columns = make([]dispatcher.Column, rowsPerBlock*n)
	}
	columns := p.columns[:n:n]
	p.columns = p.columns[n:]
	return columns
}

func (p *page) addChange(values [][]byte) (problem *changelog.Problem) {
	columns := p.allocate(len(values))
	for i, value := range values {
		columns[i], problem = p.shape.value(i, value, &p.text)
		if problem != nil {
			return problem
		}
	}
	key, problem := p.shape.sharedKeyOf(columns)
	if problem == nil && p.span.Contains(key.Bytes) {
		p.changes = append(p.changes, p.shape.upsert(key, columns))
		p.kept++
	}
	return problem
}

// addLine is addChange for a raw page. It returns false, and adds nothing, if the row is invalid.
func (p *page) addLine(values [][]byte) bool {
	if inSpan, valid := p.placeLastKey(); !inSpan {
		return valid
	}
	lines := p.lines
	for i, value := range values {
		switch {
		case value == nil:
			lines = append(lines, copytext.Null...)
		case p.shape.columns[i].class == keycode.ClassBool: // a text column at the sink must get the spelling of streamed values
			lines = strconv.AppendBool(lines, string(value) == "t")
		default:
			lines = copytext.AppendField(lines, value)
		}
		lines = append(lines, '\t')
	}
	lines[len(lines)-1] = '\n'
	if !utf8.Valid(lines[len(p.lines):]) {
		return false
	}
	p.lines = lines
	p.kept++
	return true
}

// addBinary is addLine for a binary page. The sink's server checks the encoding of its text.
func (p *page) addBinary(values [][]byte) bool {
	if inSpan, valid := p.placeLastKey(); !inSpan {
		return valid
	}
	p.lines = copybinary.AppendRow(p.lines, values)
	p.kept++
	return true
}

// placeLastKey reports whether the last row read lies within the span.
func (p *page) placeLastKey() (inSpan, valid bool) {
	if p.span == fsm.WholeTable() {
		return true, true
	}
	columns := p.allocate(len(p.shape.key))
	for i, at := range p.shape.key {
		printed := p.lastKey[i]
		if printed == nil { // an empty string, because a key has no NULL
			printed = []byte{}
		}
		var problem *changelog.Problem
		columns[i], problem = p.shape.value(at, printed, &p.text)
		if problem != nil {
			return false, false
		}
	}
	key, problem := changelog.KeyOf(p.shape.table, columns)
	return problem == nil && p.span.Contains(key.Bytes), problem == nil
}

// selection returns the select list of the page's query, and the format of each of its results.
func (p *page) selection(t *table) (list string, formats []int16) {
	if !p.binary {
		return selectList(t.Columns), nil
	}
	formats = slices.Repeat([]int16{pgx.BinaryFormatCode}, len(t.Columns))
	columns := slices.Clone(t.Columns)
	for _, at := range p.shape.key {
		columns = append(columns, t.Columns[at])
		formats = append(formats, pgx.TextFormatCode)
	}
	return selectList(columns), formats
}

// decodeLines turns a raw page into one with changes.
func (p *page) decodeLines() *changelog.Problem {
	lines := p.lines
	p.changes = make([]dispatcher.Change, 0, p.kept)
	p.raw, p.lines, p.kept = false, nil, 0
	for line := range bytes.Lines(lines) {
		values := copytext.Fields(line)
		for i, value := range values {
			if value != nil && p.shape.columns[i].class == keycode.ClassBool {
				values[i] = value[:1] // the server prints t and f
			}
		}
		if problem := p.addChange(values); problem != nil {
			return problem
		}
	}
	return nil
}

// rawPage returns nil unless the page has rows in raw form. A binary page needs the sample of an earlier one.
func (p *page) rawPage(sample *dispatcher.Change) (*dispatcher.RawPage, error) {
	if len(p.lines) == 0 {
		return nil, nil
	}
	if p.binary {
		return &dispatcher.RawPage{
			Binary: p.lines, Rows: p.kept, Sample: *sample, Decode: func() ([]dispatcher.Change, error) { return nil, dispatcher.ErrBinaryPage },
		}, nil
	}
	decode := func(lines []byte, rows int) ([]dispatcher.Change, error) {
		decoded := page{shape: p.shape, span: p.span, lines: lines, kept: rows}
		if problem := decoded.decodeLines(); problem != nil {
			return nil, skipAt(problem)
		}
		return decoded.changes, nil
	}
	first, err := decode(p.lines[:bytes.IndexByte(p.lines, '\n')+1], 1)
	if err != nil {
		return nil, err
	}
	return &dispatcher.RawPage{
		Text: p.lines, Rows: p.kept, Sample: first[0], Decode: func() ([]dispatcher.Change, error) { return decode(p.lines, p.kept) },
	}, nil
}

// cursorKey returns the last key read, in index order.
func (p *page) cursorKey(t *table) (printed []string) {
	if p.rows == 0 {
		return nil
	}
	for _, number := range t.Key {
		i := slices.IndexFunc(p.shape.key, func(at int) bool { return t.Columns[at].Number == number })
		printed = append(printed, string(p.lastKey[i]))
	}
	return printed
}
