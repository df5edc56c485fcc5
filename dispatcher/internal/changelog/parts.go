package changelog

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// MaxParts is the maximum number of parts in a transaction. A transaction's ts is the end of its commit record, which takes
// at least 32 bytes, so no other transaction uses the 24 values below it.
const MaxParts = 24

// part is a run of rows that ends at a schema change or at the commit.
type part struct {
	changes []dispatcher.Change
	stop    error   // the first deferred error; see Assembler.reject
	ddl     *Change // nil only in the last part
}

// Parts is a transaction split after each schema change. The split depends only on the log, so all readers agree on it.
type Parts []part

// current returns the part for the next row, starting a new one if necessary.
func (p *Parts) current() *part {
	if n := len(*p); n == 0 || (*p)[n-1].ddl != nil {
		*p = append(*p, part{})
	}
	return &(*p)[len(*p)-1]
}

// Row records a row line.
func (p *Parts) Row() { p.current() }

// Add ends the current part with a schema change. If the change belongs to the same statement as the one that ended the
// previous part, and no row lies between them, Add merges the two instead.
func (p *Parts) Add(c *Change) {
	if n := len(*p); n > 0 && (*p)[n-1].ddl != nil && (*p)[n-1].ddl.coalesce(c) {
		return
	}
	p.current().ddl = c
}

// TS returns the ts of part i of a transaction that commits at last.
func (p Parts) TS(i int, last uint64) uint64 { return last - uint64(len(p)-1-i) }

// check verifies that every part can get its own position. before is the ts of the previous transaction, or 0 if unknown.
func (p Parts) check(last, before uint64) *Problem {
	n := uint64(len(p))
	switch {
	case n <= 1:
		return nil
	case n > MaxParts:
		return &Problem{
			Reason: ReasonDDL, Text: fmt.Sprintf("the transaction has %d schema changes; this release replicates at most %d in one transaction: spread them "+
				"over several", n, MaxParts), NeedsResync: true,
		}
	case last < before+n:
		return &Problem{
			Reason: ReasonMalformed, Text: fmt.Sprintf("the transaction at %d has %d parts, but the one before it is at %d, "+
				"which leaves too few positions; capture a new log", last, n, before),
		}
	default:
		return nil
	}
}

// RowsAt returns the position of a part's rows.
func RowsAt(ts uint64) fsm.Position { return fsm.Position{TS: ts, Stage: fsm.StageRows} }

// EventAt returns the position of a part's DDL event.
func EventAt(ts uint64) fsm.Position { return fsm.Position{TS: ts, Stage: fsm.StageDDL} }
