package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Token is a fencing token: the placement's epoch, and a claim number that the node counts from 1 within the epoch. Tokens
// compare by epoch, then claim. Both stay below 2^63.
type Token struct {
	Epoch fsm.Epoch
	Claim uint64
}

// SinkSpec describes the span that one dispatcher writes.
type SinkSpec struct {
	// URI is the changefeed's sink URI, for example "sqlite:/var/lib/replica.db".
	URI string
	// Cluster and Changefeed own the fence rows that are written; Run is the changefeed's run number.
	Cluster    string
	Changefeed string
	Run        uint64
	// Table is the downstream table, Span the key range that is claimed.
	Table TableName
	Span  fsm.Span
	// Trigger is set for the changefeed's trigger dispatcher, which claims a per-changefeed range outside any table. It
	// writes barriers and progress but no rows, and Table and Span are unused.
	Trigger bool
	// Session is the node name and incarnation. It is stored in fence rows for diagnostics.
	Session string
	// TrackCopies is set if the source can copy a table at any position, and the sink supports that; see [ReplicaWriter].
	TrackCopies bool
	// SyncPoints is set if the changefeed has sync points.
	SyncPoints bool
	// Source is the changefeed's source URI. Prober is set if the source is a [LockProber]. A sink that could be the same
	// database uses them to make sure that it is not, and otherwise fails with [ReasonSinkIsSource].
	Source string
	Prober LockProber
}

// ReasonSinkIsSource is the reason code of a sink that is the database which its changefeed reads.
const ReasonSinkIsSource = "SINK_IS_SOURCE"

// Sink opens span writers. Implementations must be safe for concurrent use. Each lives in its own package, so a program
// links only the drivers that it imports.
type Sink interface {
	// Open prepares a writer; it writes nothing and claims nothing.
	Open(ctx context.Context, spec SinkSpec) (SpanWriter, error)
	// Properties returns the sink's fencing guarantees.
	Properties() SinkProperties
}

// SinkProperties describes how a sink is protected from stale writers.
type SinkProperties struct {
	// Fenced is true if every write checks the fencing token in the same transaction.
	Fenced bool
	// MaxWriteMS is the maximum time in milliseconds from a write's lease check to its effect. It is required for unfenced
	// sinks and ignored otherwise.
	MaxWriteMS uint32
	// TracksCopies is true if the sink's writers implement [ReplicaWriter]. With any other sink, the changefeed fails where a
	// table would have to be skipped or copied again.
	TracksCopies bool
	// ResumesBarriers is true if WriteDDL can always be repeated by another writer: it finds an interrupted call either
	// recorded or without effect, or completes it. A dispatcher that stops during the call then leaves the barrier to its
	// successor. For any other sink, an administrator has to decide whether the barrier was written.
	ResumesBarriers bool
}

// Batch is the unit that Write commits: whole transactions of one span, in order.
type Batch struct {
	Changes []Change
	// More, unless nil, follows Changes. It needs [SinkSpec.TrackCopies].
	More ChangeStream
	// Raw, unless nil, follows Changes, and comes with Copy. Only a [RawPageWriter] receives it.
	Raw *RawPage
	// Copy, unless nil, is stored in the same transaction as the rows. It needs [SinkSpec.TrackCopies].
	Copy *CopyProgress
	// Cursor is opaque text that says how far a copy has come. A [CopyResumer] stores it in the same transaction as the rows.
	Cursor string
	// Resume is the span's position after the batch. The sink stores it in the same transaction as the rows.
	Resume fsm.Position
	// SchemaChange, unless zero, is the position of a schema change that the span has passed since its last write. A
	// [ReplicaWriter] rejects the batch if the sink has no record of it.
	SchemaChange fsm.Position
	// EnumLabels, unless nil, queries the source; see [TableReader]. A sink that calls it must return or wrap its error.
	EnumLabels func() (map[string][]string, error)
}

// DDL is a barrier to write: a schema change or a sync point. The sink records each DDL and skips one that is already
// recorded.
type DDL struct {
	// Key identifies the record at the sink. Its stage distinguishes schema changes from sync points.
	Key DDLKey
	// Change is the parsed schema change and Statement its text. Both are unset for a sync point.
	Change    schema.Change
	Statement string
	// Tables lists the affected tables that the changefeed replicates, for sinks that must inspect each one after a
	// partially applied attempt. A sink must not infer the effect of the change from it. For a sync point, it needs
	// [SinkSpec.TrackCopies].
	Tables []TableName
	// Spec is the barrier of a schema change, for a [ReplicaWriter] to store with the record.
	Spec fsm.BarrierSpec
	// CommitTimeMS is that of a schema change's [Transaction].
	CommitTimeMS int64
}

// ReasonDDLUnsupported is the reason code of a schema change that cannot be replicated.
const ReasonDDLUnsupported = "DDL_UNSUPPORTED"

// ErrBarrierUndecided is wrapped by an error of WriteDDL if a sink with [SinkProperties.ResumesBarriers] cannot tell what an
// interrupted call has done, so that an administrator has to decide after all.
var ErrBarrierUndecided = errors.New("the outcome of an earlier attempt is unknown")

// DDLKey identifies a barrier of a changefeed.
type DDLKey struct {
	Changefeed string
	Run        uint64
	Position   fsm.Position
}

// SpanWriter writes one span under one fencing token. It is used by one goroutine at a time, except that Close may be called
// concurrently and must interrupt a running call. Close is called once.
//
// Every mutation runs in one sink transaction that locks the writer's own fence row, and no other, and checks its token. If
// the token differs, the method changes nothing and returns a *FencedError.
//
// The context of Claim, Write and WriteDDL is cancelled when the lease lapses or the dispatcher must stop. Cancellation
// interrupts work in flight, but safety must not depend on it.
//
// A method must call allow immediately before each side effect: before the first statement of a transaction and again before
// the commit. If allow fails, the method must send nothing more and return that error.
type SpanWriter interface {
	// Claim writes the token over the span, trimming overlapping fence rows, and returns the resume position. If the
	// overlapping rows belong to this run and cover the whole span, that is the later of start and their minimum resume
	// position. Otherwise it is start.
	//
	// Claim returns a *FencedError if a higher token overlaps, and a *ClaimedByOtherError if a row of another cluster or
	// changefeed does. It is idempotent for an equal token. It creates the storage for fence rows if needed.
	Claim(ctx context.Context, token Token, start fsm.Position, allow func() error) (fsm.Position, error)
	// Write applies a batch and stores its resume position.
	Write(ctx context.Context, batch Batch, allow func() error) error
	// WriteDDL applies and records a schema change, or just records a sync point. done is true if the record already existed
	// and nothing was changed.
	//
	// After a rewind, a new run repeats schema changes that the sink has applied in an earlier run, and under another key.
	// WriteDDL must therefore accept a table or column that already has the target definition, and a table that is already
	// dropped or renamed, and apply only what is missing. It must not touch tables that are not replicas of this changefeed.
	// For an unsupported change it returns a *StopError with ReasonDDLUnsupported that gives the statement, position, cause and
	// remedy.
	WriteDDL(ctx context.Context, ddl DDL, allow func() error) (done bool, err error)
	// Delete removes the span's rows and resume position, to clean up after a table is deliberately dropped.
	Delete(ctx context.Context, allow func() error) error
	// Close returns once no operation of the writer can reach the sink.
	Close() error
}

// RowsOnly can be embedded in a SpanWriter that supports only row changes. The changefeed stops with ReasonDDLUnsupported at
// a sync point, or at a schema change of a replicated table.
type RowsOnly struct{}

// WriteDDL returns a *StopError, unless the change leaves the changefeed's tables as they are.
func (RowsOnly) WriteDDL(_ context.Context, ddl DDL, _ func() error) (bool, error) {
	if ddl.Change.Kind == schema.KindNothing {
		return false, nil
	}
	subject := "a sync point"
	if ddl.Statement != "" {
		subject = ddl.Statement
	}
	return false, &StopError{
		Reason:   ReasonDDLUnsupported,
		Text:     fmt.Sprintf("%s at %s: this sink supports only rows", subject, ddl.Key.Position.String()),
		NextStep: "use one that supports barriers, or a changefeed without schema changes and sync points",
	}
}

// Delete always returns an error.
func (RowsOnly) Delete(context.Context, func() error) error {
	return errors.New("this sink does not support deleting a span")
}

// FencedError reports that a newer owner has claimed all or part of the span. The writer must stop.
type FencedError struct {
	Own, Found Token
	Table      TableName
	Holder     string // session in the fence row with the newer token; empty if unknown
	// OtherCluster is set if another cluster issued Found and has since released the range.
	OtherCluster bool
}

// Error returns a message with both tokens.
func (e *FencedError) Error() string {
	if e.OtherCluster {
		return "FENCED: the sink rejected token " + e.Own.String() + " for " + e.Table.String() +
			": another cluster has left the higher token " + e.Found.String() + "; this node stops the dispatcher"
	}
	return "FENCED: the sink rejected token " + e.Own.String() + " for " + e.Table.String() + ": token " + e.Found.String() +
		" of " + orUnknown(e.Holder) + " is newer; this node stops the dispatcher"
}

// ClaimedByOtherError reports that another cluster or changefeed has claimed the range.
type ClaimedByOtherError struct {
	Table                    TableName
	Cluster, Changefeed, URI string
}

// Error returns a message with the owner and the remedy.
func (e *ClaimedByOtherError) Error() string { return ReasonClaimed + ": " + e.Parts().Line() }

// Parts returns the owner and the remedy.
func (e *ClaimedByOtherError) Parts() session.Explanation {
	return advice.With("table "+e.Table.String()+" at the sink is claimed by changefeed "+e.Changefeed+" of cluster "+e.Cluster,
		"use another sink, or once that changefeed is gone run: weir sink release "+shellword.Quote(e.URI)+
			" --cluster "+shellword.Quote(e.Cluster)+" --changefeed "+shellword.Quote(e.Changefeed))
}

func orUnknown(s string) string {
	if s == "" {
		return "an unknown session"
	}
	return s
}

// String returns epoch#claim.
func (t Token) String() string { return t.Epoch.String() + "#" + strconv.FormatUint(t.Claim, 10) }

// Compare orders tokens by epoch, then claim.
func (t Token) Compare(u Token) int {
	switch {
	case t == u:
		return 0
	case t.Epoch < u.Epoch || (t.Epoch == u.Epoch && t.Claim < u.Claim):
		return -1
	default:
		return 1
	}
}
