package wal2json

import (
	"context"
	"io"
	"math"
	"sync"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// A misspelled table name would look like an idle table forever, so readers report a table that is missing. A change log
// has no catalog, so a table counts as missing while no line of the whole file mentions it. A reader that started in the
// middle has not seen the earlier lines. When it reaches the end without finding its table, it searches those, in an index
// that all readers of the file share.

// indexStep is how many lines an idle reader of a followed file indexes before it looks for new changes.
const indexStep = 4096

// tablesOf calls visit with the tables that a line mentions.
func tablesOf(l *changelog.Line, visit func(fsm.TableRef)) {
	if l.Table != "" {
		visit(fsm.TableRef{Schema: l.Schema, Name: l.Table})
	} else if c := changelog.SchemaChange(l); c != nil {
		visit(c.Parsed.To)
		for _, table := range c.Parsed.Tables {
			visit(table)
		}
	}
}

// tableIndex holds the tables in the beginning of a file. Readers that started in the middle share it.
type tableIndex struct {
	mu     sync.Mutex
	end    int64
	tables map[fsm.TableRef]bool
}

// search indexes up to indexStep more lines, and reports whether the index has the table. done means that the result is
// final for the lines before offset. An unreadable line counts as a match, because it might mention the table.
func (x *tableIndex) search(file io.ReaderAt, table fsm.TableRef, offset int64) (found, done bool) {
	if x.tables == nil {
		x.tables = map[fsm.TableRef]bool{}
	}
	s := newScanner(io.NewSectionReader(file, x.end, math.MaxInt64-x.end), x.end)
	for n := 0; n < indexStep && x.end < offset && !x.tables[table]; n++ {
		text, err := s.next()
		text = trim(text)
		if err == nil && len(text) == 0 {
			x.end = s.end()
			continue
		}
		l, ok := changelog.Head(text)
		if err == nil && !ok {
			l, err = changelog.Decode(text)
		}
		if err != nil {
			return true, true
		}
		tablesOf(l, func(t fsm.TableRef) { x.tables[t] = true })
		x.end = s.end()
	}
	return x.tables[table], x.tables[table] || x.end >= offset
}

// TableMissing implements [dispatcher.MissingTableReporter].
func (r *reader) TableMissing() bool { return r.missing.Load() }

func (r *reader) noteTable(table fsm.TableRef) {
	if table == r.table {
		r.seen = true
		r.missing.Store(false)
	}
}

// checkMissing decides whether the table is missing, once the reader is at the end of the file. A reader that follows the
// file must not delay new changes, so it does at most one step of the search per call, and none if another reader holds the
// index.
func (r *reader) checkMissing(ctx context.Context) {
	for done := r.log.offset == 0; !r.seen && !r.missing.Load() && ctx.Err() == nil; {
		if done {
			r.missing.Store(true)
			return
		}
		index := &r.log.cache.index
		if !r.log.loc.follow {
			index.mu.Lock()
		} else if !index.mu.TryLock() {
			return
		}
		r.seen, done = index.search(r.log.file, r.table, r.log.offset)
		index.mu.Unlock()
		if !done && r.log.loc.follow {
			return
		}
	}
}
