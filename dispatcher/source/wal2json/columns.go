package wal2json

import (
	"errors"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// maxRenames bounds the chain of renames that columnsBefore follows.
const maxRenames = 64

// columnsBefore returns a table's columns according to the first limit bytes of a log, or nil if they are unknown. If the
// table was renamed, it looks again under the earlier name. A reader that has started in the middle of the file calls it,
// so that it accepts and rejects the same key changes as a reader that has seen the whole log.
func columnsBefore(loc location, limit int64, table fsm.TableRef) ([]string, error) {
	var later []schema.Change
	for range maxRenames {
		k, err := readColumns(loc, limit, table)
		if err != nil {
			return nil, err
		}
		later = append(k.Since, later...)
		if k.Known != nil || k.From == nil {
			known := k.Known
			for i := range later {
				known = later[i].ColumnsAfter(known)
			}
			return known, nil
		}
		table, limit = *k.From, k.Until
	}
	return nil, nil
}

func readColumns(loc location, limit int64, table fsm.TableRef) (k changelog.Columns, err error) {
	k.Table = table
	g, err := openLog(loc, fsm.Position{}, nil)
	if err != nil {
		return changelog.Columns{}, err
	}
	defer func() { err = errors.Join(err, g.close()) }()
	for g.lines.position().end < limit {
		l, err := g.next()
		if err != nil {
			return changelog.Columns{}, err
		}
		if g.Offset() >= limit {
			break
		}
		if c := changelog.SchemaChange(l); c != nil {
			k.Changed(&c.Parsed, g.Offset())
		}
		if l.Action != "I" || l.Table != table.Name || l.Schema != table.Schema {
			continue
		}
		cols, err := changelog.DecodeColumns(l.Columns)
		if err != nil {
			return changelog.Columns{}, g.malformed(err.Error())
		}
		k.Inserted(cols)
	}
	return k, nil
}
