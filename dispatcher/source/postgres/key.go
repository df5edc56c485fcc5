package postgres

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
)

// A table's key is its primary key. A table without one can use the index of REPLICA IDENTITY USING INDEX instead, if package
// pgkey accepts that index. PostgreSQL then logs the index's columns for each update and delete, and keeps them NOT NULL.
//
// REPLICA IDENTITY FULL logs those columns too, but does not tie the table to an index. The application could drop the index
// and go on writing, and rows with equal values would then overwrite each other at the sink.

// ignoresIndexKeys is an SQL condition that is true if the event triggers know only primary keys, as those of release 0.2.0
// do. They would describe a table with another key as having none.
const ignoresIndexKeys = `EXISTS (SELECT FROM pg_event_trigger JOIN pg_proc caller ON caller.oid = evtfoid
	WHERE evtname = 'weir_tables' AND evtenabled IN ('A', 'O')
		AND NOT EXISTS (SELECT FROM pg_proc WHERE pronamespace = caller.pronamespace AND proname = 'key_index'))`

// uniqueIndex is the index that is, or could become, the key of a table without a primary key.
type uniqueIndex struct {
	// Name is empty if the index is the replica identity already, so that renaming it does not change the table's definition.
	Name    string `json:"name"`
	Columns []int  `json:"columns"`
}

// checkKey rejects a table without a key.
func (t *table) checkKey() *changelog.Problem {
	if len(t.Key) > 0 {
		return nil
	}
	lacks, remedy := "has no primary key, which a replica needs to identify rows", t.addPrimaryKey()+" at the source"
	switch {
	case t.Unique == nil, t.Identity == "f": // other readers of the WAL may depend on FULL
	case t.Unique.Name == "":
		lacks, remedy = "has a unique index as its key, which the installed event triggers do not support", "weir source install"
	default:
		lacks = "has no primary key, and its unique index is not its replica identity"
		remedy = "ALTER TABLE " + quoteTable(t.ref()) + " REPLICA IDENTITY " + t.usableIdentity() + " at the source"
	}
	return &changelog.Problem{
		Reason:   ReasonNoPrimaryKey,
		Text:     fmt.Sprintf("table %v %s", t.ref(), lacks),
		NextStep: fmt.Sprintf("run %s, or exclude the table", remedy),
	}
}

// checkWal2jsonKey rejects a table whose key is a unique index, because wal2json names only primary keys.
func (t *table) checkWal2jsonKey() *changelog.Problem {
	if t.Unique == nil || len(t.Key) == 0 {
		return nil
	}
	return &changelog.Problem{
		Reason:   ReasonNoPrimaryKey,
		Text:     fmt.Sprintf("table %v has no primary key, and only pgoutput can use a unique index instead", t.ref()),
		NextStep: fmt.Sprintf("run %s, or exclude the table", t.addPrimaryKey()),
	}
}

// usableIdentity returns the REPLICA IDENTITY clause with which the log identifies the table's rows.
func (t *table) usableIdentity() string {
	if t.Unique == nil {
		return "DEFAULT"
	}
	return "USING INDEX " + quote(t.Unique.Name)
}

// addPrimaryKey returns the statement that adds a primary key. Without a unique index, the user has to fill in the columns.
func (t *table) addPrimaryKey() string {
	names := []string{"..."}
	if t.Unique != nil {
		names = nil
		for _, number := range t.Unique.Columns {
			if c := t.column(number); c != nil {
				names = append(names, quote(c.Name))
			}
		}
	}
	return "ALTER TABLE " + quoteTable(t.ref()) + " ADD PRIMARY KEY (" + strings.Join(names, ", ") + ")"
}
