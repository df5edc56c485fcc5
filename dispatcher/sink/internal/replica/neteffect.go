package replica

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// Net is the net effect of a batch: deletes, followed by upserts grouped by the columns that they set. A row appears at most
// once in each list, so many rows can share a statement. A row that is deleted and reinserted appears in both, which
// discards its old values.
type Net struct {
	Deletes [][]dispatcher.Column // primary keys
	Upserts [][]dispatcher.Change // groups, whose changes agree on [Layout.NeedsUpdate]
}

// rowOutcome is the net effect of a batch on one row.
type rowOutcome struct {
	pk      []dispatcher.Column
	deleted bool
	upsert  dispatcher.Change // Columns is nil if there is no upsert
}

// NetOf computes the net effect of a batch.
func NetOf(tbl *Layout, changes []dispatcher.Change) (Net, error) {
	rows := make([]rowOutcome, 0, len(changes))
	at := make(map[string]int, len(changes))
	for i := range changes {
		c := &changes[i]
		key := c.Key
		if key == "" {
			var err error
			if key, err = keycode.Encode(c.PK); err != nil {
				return Net{}, err
			}
		}
		n, seen := at[key]
		if !seen {
			n = len(rows)
			at[key], rows = n, append(rows, rowOutcome{pk: c.PK})
		}
		rows[n].add(c)
	}
	var net Net
	groups := make(map[string]int)
	for i := range rows {
		r := &rows[i]
		if r.deleted {
			net.Deletes = append(net.Deletes, r.pk)
		}
		if r.upsert.Columns == nil {
			continue
		}
		shape := strings.Join(Names(r.upsert.Columns), "\x00")
		if tbl.NeedsUpdate(&r.upsert) {
			shape += "\x00"
		}
		n, seen := groups[shape]
		if !seen {
			n = len(net.Upserts)
			groups[shape], net.Upserts = n, append(net.Upserts, nil)
		}
		net.Upserts[n] = append(net.Upserts[n], r.upsert)
	}
	return net, nil
}

func (e *rowOutcome) add(c *dispatcher.Change) {
	switch {
	case c.Op == dispatcher.OpDelete:
		*e = rowOutcome{pk: c.PK, deleted: true}
	case e.upsert.Columns == nil:
		e.upsert = *c
	default:
		e.upsert.Columns = mergeColumns(e.upsert.Columns, c.Columns)
		e.upsert.PK = c.PK
	}
}

// mergeColumns combines two upserts of one row. Columns that the second omits keep their values from the first.
func mergeColumns(first, second []dispatcher.Column) []dispatcher.Column {
	if slices.EqualFunc(first, second, func(a, b dispatcher.Column) bool { return a.Name == b.Name }) {
		return second
	}
	all := slices.Clone(first)
	for i := range second {
		n := slices.IndexFunc(all, func(c dispatcher.Column) bool { return c.Name == second[i].Name })
		if n < 0 {
			all = append(all, second[i])
		} else {
			all[n] = second[i]
		}
	}
	return all
}
