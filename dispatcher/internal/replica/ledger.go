package replica

import (
	"context"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// The sink's metadata tables, apart from the fence table.
const (
	// ReservedPrefix is the prefix of all metadata tables.
	ReservedPrefix = "weir_"
	// TablesTable holds the source table and primary key of each replica.
	TablesTable = "weir_tables"
	// DDLTable records the applied schema changes.
	DDLTable = "weir_ddl"
	// SyncPointTable has a row per sync point. When the row was written, the sink had exactly the changefeed's changes up to
	// its ts.
	SyncPointTable = "weir_syncpoints"
	// LedgerTable is the append-only log of accepted writes that ledger=true enables. boot_ns is the writer's CLOCK_BOOTTIME
	// in nanoseconds, read inside the transaction after its statements.
	LedgerTable = "weir_ledger"
)

// Op is the operation of a WriteEvent.
type Op uint8

// The operations.
const (
	OpWrite Op = iota + 1
	OpDDL      // a schema change or a sync point took effect
	OpDelete
	OpDDLKnown // the barrier was already recorded
)

// String returns the name that the ledger stores.
func (o Op) String() string {
	switch o {
	case OpWrite:
		return "write"
	case OpDDL:
		return "ddl"
	case OpDelete:
		return "delete"
	case OpDDLKnown:
		return "ddl-known"
	default:
		return "unset"
	}
}

// WriteEvent describes one write.
type WriteEvent struct {
	Op    Op
	Table dispatcher.TableName
	Span  fsm.Span
	Token dispatcher.Token
	// Rows counts the changes of an accepted batch, or the rows that were deleted.
	Rows int
	// Resume is the resume position of a batch or the position of a barrier. It is zero for a delete.
	Resume fsm.Position
	// Err is nil if the write was committed.
	Err error
}

// appendLedger adds an entry to the ledger, if it is enabled.
func (ft *fencedTable) appendLedger(ctx context.Context, tx sqltoken.Tx, e *WriteEvent) error {
	if !ft.cfg.Ledger {
		return nil
	}
	var end any
	if ft.cfg.Spec.Span.End != "" {
		end = []byte(ft.cfg.Spec.Span.End)
	}
	token := ft.guard.Token()
	return ft.cfg.Database.exec(ctx, tx, "INSERT INTO "+LedgerTable+
		" (op, table_name, start_key, end_key, epoch, claim, resume_ts, resume_stage, row_count, session, boot_ns) "+
		"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		e.Op.String(), ft.table, []byte(ft.cfg.Spec.Span.Start), end, int64(token.Epoch), int64(token.Claim),
		strconv.FormatUint(e.Resume.TS, 10), int64(e.Resume.Stage), int64(e.Rows), ft.cfg.Spec.Session, ft.cfg.Clock())
}
