package wal2json

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// KeyColumn is a column of a primary key as the log declares it.
type KeyColumn struct{ Name, Type string }

// TableSurvey summarizes one table in a log.
type TableSurvey struct {
	Table dispatcher.TableName
	// Key holds the primary key columns, if any, in key order as of the table's last line.
	Key []KeyColumn
	// Inserts, Updates, Deletes and Truncates count lines.
	Inserts, Updates, Deletes, Truncates int64
	// First and Last are the positions of the first and last transaction that changes the table.
	First, Last fsm.Position
	// Created is the position at which the table was created or renamed to this name, if the log does not mention it
	// earlier. No replica is needed before then. It is zero if the table predates the log.
	Created fsm.Position
	// Columns are the column names of the first insert; empty if there is none.
	Columns []string
}

// Survey summarizes a log.
type Survey struct {
	// Tables is ordered by schema and name.
	Tables []TableSurvey
	// Transactions counts the complete transactions. First and Last are the positions of the first and last.
	Transactions int64
	First, Last  fsm.Position
}

// Types returns the declared types of the key columns, in key order.
func (t *TableSurvey) Types() []string {
	types := make([]string, len(t.Key))
	for i, c := range t.Key {
		types[i] = c.Type
	}
	return types
}

// SurveyLog reads and summarizes the whole log at uri, in memory proportional to the number of tables. With follow=true it
// reads to the current end; otherwise the log must be complete.
func SurveyLog(ctx context.Context, uri string) (Survey, error) {
	var s Survey
	tables := make(map[dispatcher.TableName]*TableSurvey)
	creations := creationTracker{createdAt: make(map[dispatcher.TableName]fsm.Position)}
	err := eachLine(ctx, uri, func(g *log, l *changelog.Line) error {
		creations.observe(g, l, func(name dispatcher.TableName) bool { return tables[name] != nil })
		if l.Action == "C" {
			s.Transactions++
			s.Last = g.sequence.LastGood
			if s.Transactions == 1 {
				s.First = s.Last
			}
		}
		if l.Table == "" {
			return nil
		}
		name := dispatcher.TableName{Schema: l.Schema, Name: l.Table}
		t := tables[name]
		if t == nil {
			t = &TableSurvey{Table: name, First: g.sequence.Open.Position()}
			tables[name] = t
		}
		t.Last = g.sequence.Open.Position()
		t.count(l)
		return nil
	})
	if err != nil {
		return Survey{}, err
	}
	for _, name := range slices.SortedFunc(maps.Keys(tables), func(a, b dispatcher.TableName) int {
		return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Name, b.Name))
	}) {
		t := tables[name]
		t.Created = creations.createdAt[name]
		s.Tables = append(s.Tables, *t)
	}
	return s, nil
}

// creationTracker finds the schema changes that create tables or give them new names.
type creationTracker struct {
	createdAt map[dispatcher.TableName]fsm.Position
	parts     changelog.Parts // of the open transaction
	pending   map[dispatcher.TableName]int
}

// observe processes a line. seen reports whether a table appeared earlier in the log.
func (b *creationTracker) observe(g *log, l *changelog.Line, seen func(dispatcher.TableName) bool) {
	switch l.Action {
	case "B":
		b.parts, b.pending = nil, make(map[dispatcher.TableName]int)
	case "I", "U", "D":
		b.parts.Row()
	case "C":
		for name, i := range b.pending {
			b.createdAt[name] = changelog.EventAt(b.parts.TS(i, g.sequence.Open.TS))
		}
	}
	c := changelog.SchemaChange(l)
	if c == nil || g.sequence.Open == nil || !l.InTransaction() {
		return
	}
	b.parts.Add(c)
	name := dispatcher.TableName(c.Parsed.To)
	if c.Parsed.Kind == schema.KindCreate {
		name = dispatcher.TableName(c.Parsed.Tables[0])
	}
	if name.Name == "" {
		return
	}
	_, known := b.createdAt[name]
	if _, open := b.pending[name]; !known && !open && !seen(name) {
		b.pending[name] = len(b.parts) - 1
	}
}

func (t *TableSurvey) count(l *changelog.Line) {
	switch l.Action {
	case "I":
		t.Inserts++
		if t.Inserts == 1 {
			columns, _ := changelog.DecodeColumns(l.Columns) // the table's dispatcher reports a malformed line
			for _, c := range columns {
				t.Columns = append(t.Columns, c.Name)
			}
		}
	case "U":
		t.Updates++
	case "D":
		t.Deletes++
	case "T":
		t.Truncates++
		return
	}
	if key, ok := l.Key(); ok { // the table's dispatcher reports a missing key
		t.Key = t.Key[:0]
		for _, c := range key {
			t.Key = append(t.Key, KeyColumn(c))
		}
	}
}

// eachLine calls visit for the lines of a log in order.
func eachLine(ctx context.Context, uri string, visit func(*log, *changelog.Line) error) (err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	g, err := openLog(loc, fsm.Position{}, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.close()) }()
	for n := 0; ; n++ {
		if n%linesPerContextCheck == 0 {
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		l, err := g.next()
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, errIncomplete) && loc.follow:
			return nil
		case errors.Is(err, errIncomplete):
			return g.truncated()
		case err != nil:
			return err
		}
		if err := visit(g, l); err != nil {
			return err
		}
	}
}
