package postgres

import (
	_ "embed" // the query
	"slices"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// parentsQuery is the query behind weir_source.parents, which tableQuery calls.
//
//go:embed sql/parents.sql
var parentsQuery string

// logsPartitions is an SQL condition that is true if the event triggers log ATTACH and DETACH. If they do not, readTable
// leaves out a table's parents. A sink would otherwise build the partition tree once, and the tree would silently fall out
// of date.
const logsPartitions = `EXISTS (SELECT FROM pg_event_trigger JOIN pg_proc caller ON caller.oid = evtfoid
	JOIN pg_proc callee ON callee.pronamespace = caller.pronamespace AND callee.proname = 'changed_partitions'
	WHERE evtname = 'weir_tables' AND evtenabled IN ('A', 'O'))`

// parent is the JSON form of [schema.Parent].
type parent struct {
	OID      uint32   `json:"oid"`
	Schema   string   `json:"schema"`
	Name     string   `json:"name"`
	Bound    string   `json:"bound"`
	Strategy string   `json:"strategy"` // r: range, l: list, h: hash
	Key      []string `json:"key"`
	Columns  []string `json:"columns,omitempty"`
}

// partitioning returns nil if the table is nil or its parents are unknown.
func (t *table) partitioning() *schema.Partitioning {
	if t == nil || t.Parents == nil {
		return nil
	}
	strategies := map[string]string{"r": "RANGE", "l": "LIST", "h": "HASH"}
	out := &schema.Partitioning{}
	for _, p := range t.Parents {
		out.Parents = append(out.Parents, schema.Parent{
			ID: p.OID, Name: fsm.TableRef{Schema: p.Schema, Name: p.Name}, Bound: p.Bound, Strategy: strategies[p.Strategy], Key: p.Key,
			Columns: p.Columns,
		})
	}
	return out
}

// sameBounds reports whether two definitions of a table admit the same rows.
func sameBounds(a, b *table) bool {
	return slices.EqualFunc(a.Parents, b.Parents, func(x, y parent) bool { return x.OID == y.OID && x.Bound == y.Bound })
}
