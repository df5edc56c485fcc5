package changelog

import (
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Columns tracks a table's column names through the log, so that a reader can tell whether an update has omitted any. The
// log has no catalog, but each insert line lists all columns, and later schema changes update that list.
type Columns struct {
	Table fsm.TableRef
	Known []string // nil if unknown
	// While Known is nil, Since holds the schema changes under the table's current name. If the table was renamed, From is
	// its previous name and Until is the offset of the rename.
	Since []schema.Change
	From  *fsm.TableRef
	Until int64
}

// Inserted records the columns of an insert line.
func (k *Columns) Inserted(cols []dispatcher.Column) {
	*k = Columns{Table: k.Table, Known: columnNames(cols)}
}

// Changed records a schema change at the given log offset.
func (k *Columns) Changed(c *schema.Change, offset int64) {
	switch {
	case !c.Concerns(k.Table):
	case c.Kind == schema.KindRename && c.To == k.Table:
		*k = Columns{Table: k.Table, From: &c.Tables[0], Until: offset}
	case k.Known != nil, c.Kind == schema.KindCreate:
		*k = Columns{Table: k.Table, Known: c.ColumnsAfter(k.Known)}
	default:
		k.Since = append(k.Since, *c)
	}
}

func columnNames(cols []dispatcher.Column) []string {
	names := make([]string, len(cols))
	for i, c := range cols {
		names[i] = c.Name
	}
	return names
}
