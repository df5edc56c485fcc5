package replica

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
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
	Hold       func() (reason string, parts advice.Message, age time.Duration)
	OnProgress func()
	// Release frees the writer's resources. It is called once, after the last call has returned.
	Release func() error
}

// Writer writes one span; see [dispatcher.SpanWriter]. It claims the span first. Every later change to the sink goes
// through its [sqltoken.Guard], which rejects the change if another writer has claimed any part of the span since.
//
// Writer implements the interfaces that a dispatcher calls, and leaves the work to its parts. Only one call runs at a time, except for
// Close, which cancels the call in flight and waits for it.
type Writer struct {
	*fencedTable
	calls   *callRunner
	loss    *lossCheck
	checks  *tableCheck
	claims  *claimer
	batches *batchWriter
	// lastForeign is the ts of the latest record that it has written, if the next one may replace that; see prune.go.
	lastForeign uint64
}

var _ dispatcher.SpanWriter = (*Writer)(nil)

// NewWriter returns a writer that has claimed nothing yet.
func NewWriter(cfg Config) (*Writer, error) {
	if cfg.Ledger && cfg.Clock == nil {
		return nil, errors.New("ledger=true needs Config.Clock")
	}
	t := &fencedTable{cfg: cfg}
	w := &Writer{fencedTable: t, calls: &callRunner{fencedTable: t}, loss: &lossCheck{fencedTable: t}, checks: &tableCheck{fencedTable: t}}
	w.claims = &claimer{fencedTable: t, calls: w.calls, loss: w.loss, checks: w.checks}
	w.batches = &batchWriter{fencedTable: t, loss: w.loss, checks: w.checks, pace: newPace(clock.System(), cfg.Lease)}
	w.batches.pace.onProgress = cfg.OnProgress
	spec := &w.cfg.Spec
	if spec.Trigger {
		spec.Span = fsm.WholeTable()
		spec.Table = dispatcher.TableName{Name: triggerName(spec)}
		return w, w.claims.fenceAs(spec.Table.Name)
	}
	name, err := cfg.Database.Table(spec.Table)
	w.unusable = nameGap(err)
	if w.unusable != nil && spec.TrackCopies {
		name, err = unusableName(spec), nil
	}
	if err != nil {
		return nil, err
	}
	return w, w.claims.fenceAs(name)
}

// Close cancels the call in flight, waits for it, and releases the writer's resources.
func (w *Writer) Close() error { return w.calls.close() }

// Claim claims the span; see [dispatcher.SpanWriter].
func (w *Writer) Claim(ctx context.Context, token dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	resumed, err := w.Resume(ctx, token, dispatcher.Acknowledged{Origin: start, Position: start}, allow)
	return resumed.Position, err
}

// WriteDDL applies a schema change or records a sync point, at most once; see [dispatcher.SpanWriter].
func (w *Writer) WriteDDL(ctx context.Context, ddl dispatcher.DDL, allow func() error) (done bool, err error) {
	event, foreign := WriteEvent{Op: OpDDL, Resume: ddl.Key.Position}, false
	err = w.calls.call(ctx, &event, func(ctx context.Context) (err error) {
		e := Event{
			Spec: &w.cfg.Spec, Token: w.guard.Token(), DDL: &ddl, db: w.cfg.Database, dialect: w.cfg.Dialect,
			transactional: w.cfg.Exclusive == nil, stages: w.stages, previousForeign: w.lastForeign,
		}
		defer func() { foreign = e.foreign }()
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
		w.loss.lastRecorded, w.lastForeign = ddl.Key.Position.TS, 0
		if foreign {
			w.lastForeign = ddl.Key.Position.TS
		}
	}
	return done && err == nil, err
}

// Delete removes the span's rows and releases its claim; see [dispatcher.SpanWriter]. For a trigger dispatcher it removes
// the changefeed's barrier records.
func (w *Writer) Delete(ctx context.Context, allow func() error) error {
	event := WriteEvent{Op: OpDelete}
	return w.calls.call(ctx, &event, func(ctx context.Context) error {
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

func fromToken(t sqltoken.Token) dispatcher.Token {
	return dispatcher.Token{Epoch: fsm.Epoch(t.Epoch), Claim: t.Claim}
}

func toGuard(p fsm.Position) sqltoken.Position {
	return sqltoken.Position{TS: p.TS, Stage: uint8(p.Stage)}
}

func fromGuard(p sqltoken.Position) fsm.Position {
	return fsm.Position{TS: p.TS, Stage: fsm.Stage(p.Stage)}
}
