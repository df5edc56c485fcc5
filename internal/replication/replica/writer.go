package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// triggerPrefix starts the pseudo-table names that trigger dispatchers claim. It is reserved, so no replica collides with
// them.
const triggerPrefix = ReservedPrefix + "trigger/"

func triggerName(spec *dispatcher.SinkSpec) string {
	return triggerPrefix + spec.Cluster + "/" + spec.Changefeed
}

// Config configures a Writer.
type Config struct {
	Database *Database
	Spec     dispatcher.SinkSpec
	// Connector, Begin, Dialect, Lease and GaveUp are passed to the [sqltoken.Guard].
	Connector sqltoken.Connector
	Begin     func(context.Context, *sql.Conn) error
	Dialect   sqltoken.Dialect
	Lease     time.Duration
	GaveUp    func(error) bool
	// Acquire, if set, blocks until a call may start. release is called when the call ends.
	Acquire func(context.Context) (release func(), err error)
	// Ready, if set, is called before each claim. It may create metadata tables, after calling allow, and reject a database
	// that does not fence.
	Ready func(ctx context.Context, guard sqltoken.Config, allow func() error) error
	// Install, if set, creates the metadata tables in the claim's transaction.
	Install func(ctx context.Context, tx sqltoken.Tx) error
	// Exclusive is set for databases without transactional DDL.
	Exclusive Exclusive
	// Ledger enables [LedgerTable]. It requires Clock, which reads CLOCK_BOOTTIME in nanoseconds.
	Ledger bool
	Clock  func() int64
	// OnWrite is called after every write, DDL and delete, successful or not. OnRefused is called for every claim and write
	// that fencing rejects. Both are optional and must not block.
	OnWrite   func(WriteEvent)
	OnRefused func(sqltoken.Refusal)
	// TranslateError adds a reason code and a remedy to a driver error.
	TranslateError func(error) error
	// Interrupt, if set, is called when the call in flight is cancelled, by its caller or by Close. It returns once done is
	// closed or it has forced the call to fail.
	Interrupt func(done <-chan struct{})
	// Hold, if set, implements [dispatcher.HoldReporter]. OnProgress, if set, is called after each chunk of rows.
	Hold       func() (reason, detail string, age time.Duration)
	OnProgress func()
	// Release frees the writer's resources. It is called once, after the last call has returned.
	Release func() error
}

// Writer writes one span; see [dispatcher.SpanWriter]. It claims the span first. Every later change to the sink goes
// through its [sqltoken.Guard], which rejects the change if another writer has claimed any part of the span since.
//
// A claim is one transaction with these steps:
//
//  1. prepare checks that the database is the right one, and not from before a backup (loss.go and history.go). It
//     registers the table, and decides whether a copy begins (tracking.go).
//  2. The guard takes the span from all fence rows with lower tokens, and chooseResume picks the position to continue from.
//  3. claimGaps updates the table's gaps.
//
// Only one call runs at a time, except for Close, which cancels the call in flight and waits for it.
type Writer struct {
	cfg         Config
	table       string // name at the sink
	guard       *sqltoken.Guard
	fence       sqltoken.Config // the configuration of guard
	marker      sqltoken.Marker // see KeepTimeline
	tableExists bool            // cached; used only without transactional DDL
	// checked is the table as of the last write, or nil.
	checked *checkedTable
	loads   loadBackoff
	pace    pace
	// stages is set by StageCopies. staged says that rows go to the staging table. It is as of the last call of Gaps, which
	// follows each schema change.
	stages, staged bool
	// inOrder is set while a batch is written one change at a time; see write.
	inOrder bool
	// unsplittable is set if the last rows had a key by which the table must not be split; see checkSplit.
	unsplittable atomic.Bool

	// unusable, if set, is why the sink cannot use the table's name. table is then a pseudo-table.
	unusable *dispatcher.Gap

	// The arguments of the latest claim, and the gap that it opens, if it is the first of a copy.
	epoch   fsm.Epoch
	start   fsm.Position
	opening *dispatcher.Gap

	written      bool   // the control plane says that the span has been written up to start
	identified   bool   // a claim or probe has found the fence row of the run's trigger; see loss.go
	lastRecorded uint64 // ts of the last schema change that WriteDDL has recorded

	running sync.WaitGroup // tracks the call in flight

	mu     sync.Mutex
	closed bool
	cancel context.CancelFunc // cancels the call in flight
}

var _ dispatcher.SpanWriter = (*Writer)(nil)

// NewWriter returns a writer that has claimed nothing yet.
func NewWriter(cfg Config) (*Writer, error) {
	if cfg.Ledger && cfg.Clock == nil {
		return nil, errors.New("ledger=true needs Config.Clock")
	}
	w := &Writer{cfg: cfg, pace: newPace(clock.System(), cfg.Lease)}
	w.pace.onProgress = cfg.OnProgress
	spec := &w.cfg.Spec
	if spec.Trigger {
		spec.Span = fsm.WholeTable()
		spec.Table = dispatcher.TableName{Name: triggerName(spec)}
		return w, w.fenceAs(spec.Table.Name)
	}
	name, err := cfg.Database.Table(spec.Table)
	w.unusable = nameGap(err)
	if w.unusable != nil && spec.TrackCopies {
		name, err = unusableName(spec), nil
	}
	if err != nil {
		return nil, err
	}
	return w, w.fenceAs(name)
}

// fenceAs makes the writer claim the given table from now on.
func (w *Writer) fenceAs(table string) (err error) {
	cfg, spec := &w.cfg, &w.cfg.Spec
	w.table = table
	w.fence = sqltoken.Config{
		DB:      cfg.Connector,
		Begin:   cfg.Begin,
		Dialect: cfg.Dialect,
		Table:   w.table,
		Range:   sqltoken.Range{Start: spec.Span.Start, End: spec.Span.End},
		Owner: sqltoken.Owner{
			Cluster: spec.Cluster, Changefeed: spec.Changefeed, Run: spec.Run, Session: spec.Session,
		},
		Prepare:   w.prepare,
		Claimed:   w.claimGaps,
		Lease:     cfg.Lease,
		GaveUp:    cfg.GaveUp,
		OnRefused: cfg.OnRefused,
	}
	w.guard, err = sqltoken.New(w.fence)
	if err == nil {
		w.guard.SetMarker(w.marker)
	}
	return err
}

// begin registers a call so that Close can cancel it. The caller must call end afterwards.
func (w *Writer) begin(ctx context.Context) (call context.Context, end func(), err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil, nil, ErrClosed
	}
	call, cancel := context.WithCancel(ctx)
	w.cancel = cancel
	w.running.Add(1)
	returned := w.interruptIfCancelled(call)
	return call, func() {
		returned()
		cancel()
		w.running.Done()
	}, nil
}

// interruptIfCancelled bounds the time that a call takes after its cancellation. COMMIT and ROLLBACK ignore their context, so
// they would wait for an unresponsive server indefinitely, and an agent exits if a call outlasts its lease for too long.
func (w *Writer) interruptIfCancelled(call context.Context) (returned func()) {
	if w.cfg.Interrupt == nil {
		return func() {}
	}
	done, interrupted := make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(call, func() {
		defer close(interrupted)
		w.cfg.Interrupt(done)
	})
	return func() {
		close(done)
		if !stop() {
			<-interrupted // it must not hit the next call
		}
	}
}

// acquire blocks until the call may start.
func (w *Writer) acquire(ctx context.Context) (release func(), err error) {
	if w.cfg.Acquire == nil {
		return func() {}, nil
	}
	return w.cfg.Acquire(ctx)
}

// Close cancels the call in flight, waits for it, and releases the writer's resources.
func (w *Writer) Close() error {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return ErrClosed
	}
	w.closed = true
	if w.cancel != nil {
		w.cancel()
	}
	w.mu.Unlock()
	w.running.Wait()
	return w.cfg.Release()
}

// prepare runs in the transaction of each claim.
func (w *Writer) prepare(ctx context.Context, tx sqltoken.Tx) error {
	if w.cfg.Install != nil {
		if err := w.cfg.Install(ctx, tx); err != nil {
			return fmt.Errorf("create metadata tables: %w", err)
		}
	}
	if err := w.checkRestored(ctx, tx); err != nil {
		return err
	}
	if err := w.checkIdentity(ctx, tx); err != nil || w.cfg.Spec.Trigger || w.unusable != nil {
		return err
	}
	if err := w.inheritAcrossRename(ctx, tx); err != nil {
		return err
	}
	w.opening = nil
	if w.tracksGaps() && !w.written {
		if err := w.openCopy(ctx, tx); err != nil {
			return err
		}
	}
	return w.registerTable(ctx, tx)
}

// Claim claims the span; see [dispatcher.SpanWriter].
func (w *Writer) Claim(ctx context.Context, token dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	resumed, err := w.Resume(ctx, token, dispatcher.Acknowledged{Origin: start, Position: start}, allow)
	return resumed.Position, err
}

// claim claims the span at the position that choose returns.
func (w *Writer) claim(
	ctx context.Context, token dispatcher.Token, start fsm.Position, allow func() error, choose sqltoken.ChooseResume,
) (fsm.Position, error) {
	call, end, err := w.begin(ctx)
	if err != nil {
		return fsm.Position{}, err
	}
	defer end()
	release, err := w.acquire(call)
	if err != nil {
		return fsm.Position{}, err
	}
	defer release()
	w.tableExists, w.epoch, w.start = false, token.Epoch, start
	if w.cfg.Ready != nil {
		if err := w.cfg.Ready(call, w.fence, allow); err != nil {
			return fsm.Position{}, w.translateError(call, err)
		}
	}
	own := sqltoken.Token{Epoch: uint64(token.Epoch), Claim: token.Claim}
	resume, err := w.guard.ClaimFrom(call, own, allow, choose)
	// The replica's name belongs to another source table. Claim a pseudo-table instead, so that only this table is skipped.
	if collision := nameGap(err); collision != nil && w.tracksGaps() {
		w.unusable = collision
		err = w.fenceAs(unusableName(&w.cfg.Spec))
		if err == nil {
			resume, err = w.guard.ClaimFrom(call, own, allow, choose)
		}
	}
	if err != nil {
		return fsm.Position{}, w.translateError(call, err)
	}
	return fromGuard(resume), nil
}

// WriteDDL applies a schema change or records a sync point, at most once; see [dispatcher.SpanWriter].
func (w *Writer) WriteDDL(ctx context.Context, ddl dispatcher.DDL, allow func() error) (done bool, err error) {
	event := WriteEvent{Op: OpDDL, Resume: ddl.Key.Position}
	err = w.call(ctx, &event, func(ctx context.Context) (err error) {
		e := Event{
			Spec: &w.cfg.Spec, Token: w.guard.Token(), DDL: &ddl, db: w.cfg.Database, dialect: w.cfg.Dialect,
			transactional: w.cfg.Exclusive == nil, stages: w.stages,
		}
		if w.cfg.Exclusive != nil && ddl.Key.Position.Stage == fsm.StageDDL {
			done, err = w.applyJournaled(ctx, &e, &event, allow)
			return err
		}
		return w.guarded(ctx, &event, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
			e.Tx = tx
			done, err = e.run(ctx)
			if done {
				event.Op = OpDDLKnown
			}
			return sqltoken.Effect{}, err
		})
	})
	if err == nil && ddl.Key.Position.Stage == fsm.StageDDL {
		w.lastRecorded = ddl.Key.Position.TS
	}
	return done && err == nil, err
}

// Delete removes the span's rows and releases its claim; see [dispatcher.SpanWriter]. For a trigger dispatcher it removes
// the changefeed's barrier records.
func (w *Writer) Delete(ctx context.Context, allow func() error) error {
	event := WriteEvent{Op: OpDelete}
	return w.call(ctx, &event, func(ctx context.Context) error {
		return w.guarded(ctx, &event, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
			if w.cfg.Spec.Trigger {
				return sqltoken.Effect{Release: true}, w.cfg.Database.deleteRecords(ctx, tx, &w.cfg.Spec)
			}
			rows, err := w.deleteSpan(ctx, tx)
			event.Rows = rows
			return sqltoken.Effect{Release: true}, err
		})
	})
}

// call runs one write operation and reports it to OnWrite.
func (w *Writer) call(ctx context.Context, event *WriteEvent, run func(context.Context) error) error {
	call, end, err := w.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	release, err := w.acquire(call)
	if err == nil {
		err = run(call)
		release()
	}
	if err != nil {
		err = w.translateError(call, err)
	}
	if w.cfg.OnWrite != nil {
		event.Table, event.Span = w.cfg.Spec.Table, w.cfg.Spec.Span
		event.Token, event.Err = fromToken(w.guard.Token()), err
		w.cfg.OnWrite(*event)
	}
	return err
}

// read runs queries outside a transaction.
func (w *Writer) read(ctx context.Context, run func(context.Context, sqltoken.Tx) error) error {
	call, end, err := w.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	release, err := w.acquire(call)
	if err != nil {
		return err
	}
	defer release()
	conn, err := w.cfg.Connector.Conn(call)
	if err != nil {
		return w.translateError(call, fmt.Errorf("connect: %w", err))
	}
	err = run(call, conn)
	_ = conn.Close() // nothing was written
	if err != nil {
		return w.translateError(call, err)
	}
	return nil
}

// guarded runs fn and appends its ledger entry in one fenced transaction.
func (w *Writer) guarded(
	ctx context.Context, event *WriteEvent, allow func() error, fn func(context.Context, sqltoken.Tx) (sqltoken.Effect, error),
) error {
	return w.guard.Guarded(ctx, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
		effect, err := fn(ctx, tx)
		if err != nil {
			return sqltoken.Effect{}, err
		}
		return effect, w.appendLedger(ctx, tx, event)
	})
}

// translateError converts fencing and driver errors to the errors of [dispatcher.SpanWriter].
func (w *Writer) translateError(call context.Context, err error) error {
	spec := &w.cfg.Spec
	if e, ok := errors.AsType[*sqltoken.StaleError](err); ok {
		return &dispatcher.FencedError{
			Own: fromToken(e.Own), Found: fromToken(e.Found), Table: spec.Table, Holder: e.Holder, OtherCluster: e.OtherCluster,
		}
	}
	if e, ok := errors.AsType[*sqltoken.OtherOwnerError](err); ok {
		return &dispatcher.ClaimedByOtherError{Table: spec.Table, Cluster: e.Owner.Cluster, Changefeed: e.Owner.Changefeed, URI: spec.URI}
	}
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		return stop
	}
	if e, ok := errors.AsType[*sqltoken.UnfitError](err); ok {
		err = &Error{Reason: ReasonUnfit, Text: e.Error(), Err: w.cfg.TranslateError(err)}
	} else if e, ok := errors.AsType[*sqltoken.BlockedError](err); ok {
		err = &Error{Reason: ReasonDenied, Text: e.Error(), Err: w.cfg.TranslateError(err)}
	} else {
		err = w.cfg.TranslateError(err)
	}
	if ended := call.Err(); ended != nil && !errors.Is(err, ended) {
		return fmt.Errorf("%w: %w", ended, err) // the driver reported the cancellation as its own error
	}
	return err
}

func fromToken(t sqltoken.Token) dispatcher.Token {
	return dispatcher.Token{Epoch: fsm.Epoch(t.Epoch), Claim: t.Claim}
}

func toGuard(p fsm.Position) sqltoken.Position {
	return sqltoken.Position{TS: p.TS, Stage: uint8(p.Stage)}
}

func fromGuard(p sqltoken.Position) fsm.Position {
	return fsm.Position{TS: p.TS, Stage: fsm.Stage(p.Stage)}
}
