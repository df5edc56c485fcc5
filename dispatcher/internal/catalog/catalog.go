// Package catalog describes what a changefeed's source and sink say about their tables. The connectors fill these types, and a
// reconciliation compares them with each other and with the changefeed's own list.
package catalog

import (
	"context"
	"fmt"
	"hash/fnv"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Query says what to read of a source's catalog.
type Query struct {
	Slot string
	// Start and Watermark are the changefeed's.
	Start, Watermark fsm.Position
	// Origin and Cursor are those of an earlier [Source], or empty. The cursor is ignored if the origin has changed.
	Origin, Cursor string
	// Replicated returns the tables that need a Version. It is called once the source has listed its tables.
	Replicated func(*Source) []*Table
	// Changed says which of those also need their details.
	Changed func(*Table) bool
}

// Source is one snapshot of a source's catalog.
type Source struct {
	// Origin names the database in which the ids are valid. Cursor is for the next query.
	Origin, Cursor string
	// HasTriggers is set if event triggers have been installed, and Pgoutput if the changefeed reads that plug-in.
	HasTriggers, Pgoutput bool
	// Tables is ordered by id. It includes partitioned tables.
	Tables []*Table
	ByID   map[fsm.SourceID]*Table
	ByName map[fsm.TableRef]*Table
	// ChangedAt has the position of the last logged change of each table, also of a dropped one.
	ChangedAt map[fsm.SourceID]uint64
	// LastOld is the highest id that is known to be older than the changefeed.
	LastOld fsm.SourceID
	// Recovery is a position after the server's last crash recovery, or 0 if none is known. The server may have been restored then,
	// so rows that were read before it are in doubt.
	Recovery uint64
	// Incarnations identifies the server's starts since that recovery, oldest first. A restored server lacks those after its snapshot.
	Incarnations []uint64
}

// Table is a table at the source.
type Table struct {
	ID          fsm.SourceID
	Name        fsm.TableRef
	Partitioned bool
	// Parents are the tables that it is a partition of, or inherits from.
	Parents []*Table
	// File identifies its storage. It is the table's id until the table is rewritten or truncated.
	File uint32
	// Version changes whenever its columns, its key, its name or its parents do.
	Version uint64
	// Respellings lists the recent changes of how values of its types are printed.
	Respellings []Respelling
	// Republished is set if it may have left the publication and returned since the cursor, without that being logged.
	Republished bool
	// Details is nil unless the query has asked for them.
	Details *Details
}

// Respelling is a renamed enum label, or a changed composite type, that a table uses.
type Respelling struct {
	// Version grows with each respelling of any type in the database.
	Version uint32
	// LoggedAt is the position at which the event triggers logged it for this table, or 0.
	LoggedAt uint64
	// SettledAt is a position at which all transactions that could have the old spelling had ended, or 0 if some may be open.
	SettledAt uint64
}

// Details is a table's definition, and the evidence of changes since the cursor.
type Details struct {
	// Definition is nil if the table cannot be replicated as it is.
	Definition *schema.Table
	// RecordedAt is the position of the table's last logged change, or of the last request for its copy.
	RecordedAt uint64
	// RebuiltAt is the position of a logged change in the transaction that last rebuilt the table. It is 0 if there is none, or if the
	// event triggers must have seen all of that transaction.
	RebuiltAt uint64
	// Unlogged is a hash of the definition if that is not the last logged one, and otherwise 0.
	Unlogged uint32
	// NamesObjects is set if a column has the type regclass or a similar one, whose values change without a write.
	NamesObjects bool
	// Filled is set if some column has a value for old rows that is stored only in the catalog. VACUUM FULL then alters that column.
	Filled bool
	// Altered is set if a column has changed since the cursor, and DroppedUnlogged if one was dropped without being logged.
	Altered, DroppedUnlogged bool
	// MayRewrite is set if a change of a column may have rewritten the table without being logged. OnlyAfterRebuild means that
	// the same transaction had rebuilt the table before, as VACUUM FULL does.
	MayRewrite, OnlyAfterRebuild bool
}

// Sink is a snapshot of a sink's catalog and of a changefeed's records there.
type Sink interface {
	// Replica describes the replica of a source table.
	Replica(table fsm.TableRef) Replica
	// Compare returns nil if the replica, which exists, can hold the rows of the definition and is below the same parents.
	// Columns without a type are compared by name.
	Compare(ctx context.Context, table fsm.TableRef, definition *schema.Table) (*Mismatch, error)
	// Accept records that the replica, which exists, is the changefeed's own as the snapshot has it. That ends its doubt,
	// including the one that the source's recovery has caused.
	Accept(ctx context.Context, table fsm.TableRef, recovery uint64) error
	// FirstKey returns a hash of the lowest key of a replica that has been written. It is never zero.
	FirstKey(ctx context.Context, table fsm.TableRef) (hash uint32, empty bool, err error)
	// MissingParts maps each of the source's tables that no changefeed has replicated to the sink to a table above it that readers
	// find there, and that therefore lacks its rows. replicated has the changefeed's tables.
	MissingParts(source *Source, replicated map[fsm.TableRef]bool) map[*Table]*Table
	// Leftovers lists the tables that readers should no longer see. replicated has the changefeed's tables.
	Leftovers(ctx context.Context, source *Source, replicated map[fsm.TableRef]bool) ([]Leftover, error)
}

// Replica is what a sink has under a source table's name.
type Replica struct {
	Exists bool
	// Claimed is set if the changefeed has replicated a table of this name, and has not seen it dropped or renamed. Written is set
	// if the replica was given rows or a definition.
	Claimed, Written bool
	// Incomplete is set if it is being copied or is skipped. GapReason says why it is skipped.
	Incomplete bool
	GapReason  string
	// ID and File are as in a [Table], and zero unless the sink is PostgreSQL. Version changes with the replica's definition.
	ID, File uint32
	Version  uint64

	// Identified is set if the sink has recorded the replica's identity, which releases before 0.5.0 do not.
	Identified bool
	// Doubt is not zero if the table, its storage or one of its columns is not the one that Weir has written. It changes with each
	// further such change.
	Doubt uint64
	// Weir itself may have caused the doubt if Outdated is set, or while the barrier at Begun is being written.
	Outdated bool
	Begun    fsm.Position
	// ServerDoubt is like Doubt, for an event at the server that need not have affected this table. That is a restart, or if
	// CountsTruncations is set, also the truncation of any table.
	ServerDoubt       uint64
	CountsTruncations bool
	// HidesTruncation is set if emptying the table may cause no doubt.
	HidesTruncation bool
	// HidesTriggers is set if the sink's account would not see a trigger that changes its rows.
	HidesTriggers bool
	// AlteredAt is the ts of its last barrier, and RewrittenAt that of the last one that has copied or truncated it, or changed a type.
	AlteredAt, RewrittenAt uint64
	// ConfirmedAt is the ts of the last barrier that has replaced all its rows, or the last [Source.Recovery] that was accepted.
	ConfirmedAt uint64
	// CopyIsKnown is set if the replica has had its identity since its last copy, and Merged if that copy has kept rows.
	CopyIsKnown, Merged bool
}

// Mismatch says how a replica differs from a definition.
type Mismatch struct {
	Detail string
	// OnlyLinks is set if it only has other parents, which a barrier corrects without a copy.
	OnlyLinks bool
	// Statement is SQL that the user has to run at the sink, or empty if a new copy is enough.
	Statement string
}

// Leftover is a table at the sink whose rows the source no longer has there.
type Leftover struct {
	Table             fsm.TableRef
	Detail, Statement string
	// Unselected is set if the user has dropped it from the changefeed.
	Unselected bool
}

// Hash returns a version for the printed form of its arguments. It is never zero.
func Hash(parts ...any) uint64 {
	h := fnv.New64a()
	_, _ = fmt.Fprintln(h, parts...) // it cannot fail
	return h.Sum64() | 1
}
