package replica

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// Net is the net effect of a batch on its rows. One SQL statement cannot upsert the same row twice, so a batch is reduced
// to at most one delete and one upsert per row, after which many rows can share a statement.
//
// The deletes are applied first, and then the upserts, in groups that set the same columns. A row that was deleted and
// inserted again appears in both lists, so that none of its old values survives.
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
	if isNet(tbl, changes) {
		return Net{Upserts: [][]dispatcher.Change{changes}}, nil
	}
	rows := make([]rowOutcome, 0, len(changes))
	at := make(map[string]int, len(changes))
	for i := range changes {
		c := &changes[i]
		key := c.Key
		if key == "" {
			var err error
			key, err = keycode.Encode(c.PK)
			if err != nil {
				return Net{}, err
			}
		}
		n, seen := at[key]
		if !seen {
			n = len(rows)
			at[key] = n
			rows = append(rows, rowOutcome{pk: c.PK})
		}
		rows[n].add(c)
	}
	var net Net
	groups, group := make(map[string]int), 0
	var previous *dispatcher.Change // in group
	for i := range rows {
		r := &rows[i]
		if r.deleted {
			net.Deletes = append(net.Deletes, r.pk)
		}
		if r.upsert.Columns == nil {
			continue
		}
		if previous == nil || !sameNames(previous.Columns, r.upsert.Columns) || tbl.NeedsUpdate(previous) != tbl.NeedsUpdate(&r.upsert) {
			group = net.groupOf(tbl, &r.upsert, groups)
			if previous == nil { // usually the only group
				net.Upserts[group] = make([]dispatcher.Change, 0, len(rows)-i)
			}
		}
		net.Upserts[group] = append(net.Upserts[group], r.upsert)
		previous = &r.upsert
	}
	return net, nil
}

// isNet recognizes the commonest large batch, which is its own net effect: inserts of the same columns in key order.
func isNet(tbl *Layout, changes []dispatcher.Change) bool {
	previous := ""
	for i := range changes {
		c := &changes[i]
		if c.Op != dispatcher.OpUpsert || c.Key <= previous || c.Columns == nil || !sameNames(c.Columns, changes[0].Columns) || tbl.NeedsUpdate(c) {
			return false
		}
		previous = c.Key
	}
	return len(changes) > 0
}

// groupOf returns the index of an upsert's group, and adds the group if it is not in groups.
func (n *Net) groupOf(tbl *Layout, upsert *dispatcher.Change, groups map[string]int) int {
	shape := strings.Join(Names(upsert.Columns), "\x00")
	if tbl.NeedsUpdate(upsert) {
		shape += "\x00"
	}
	if _, seen := groups[shape]; !seen {
		groups[shape] = len(n.Upserts)
		n.Upserts = append(n.Upserts, nil)
	}
	return groups[shape]
}

func sameNames(a, b []dispatcher.Column) bool {
	return slices.EqualFunc(a, b, func(x, y dispatcher.Column) bool { return x.Name == y.Name })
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
	if sameNames(first, second) {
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
