package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

// fencedTable is what all parts of a [Writer] share: the table at the sink, and the guard through which it is changed.
type fencedTable struct {
	cfg    Config
	table  string // name at the sink
	guard  *sqltoken.Guard
	fence  sqltoken.Config // the configuration of guard
	marker sqltoken.Marker // see KeepTimeline
	// stages is set by StageCopies. staged says that rows go to the staging table. It is as of the last call of Gaps, which
	// follows each schema change.
	stages, staged bool
	// unusable, if set, is why the sink cannot use the table's name. table is then a pseudo-table.
	unusable *dispatcher.Gap
	// buildingKey is set while a write builds the deferred key, which is one long statement.
	buildingKey atomic.Bool
}

// guarded runs fn and appends its ledger entry in one fenced transaction.
func (ft *fencedTable) guarded(
	ctx context.Context, event *WriteEvent, allow func() error, fn func(context.Context, sqltoken.Tx) (sqltoken.Effect, error),
) error {
	return ft.guard.Guarded(ctx, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
		effect, err := fn(ctx, tx)
		if err != nil {
			return sqltoken.Effect{}, err
		}
		return effect, ft.appendLedger(ctx, tx, event)
	})
}

// translateError converts fencing and driver errors to the errors of [dispatcher.SpanWriter].
func (ft *fencedTable) translateError(call context.Context, err error) error {
	spec := &ft.cfg.Spec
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
		err = &Error{Reason: ReasonUnfit, Text: e.Error(), Err: ft.cfg.TranslateError(err)}
	} else if e, ok := errors.AsType[*sqltoken.BlockedError](err); ok {
		err = &Error{Reason: ReasonDenied, Text: e.Error(), Err: ft.cfg.TranslateError(err)}
	} else {
		err = ft.cfg.TranslateError(err)
	}
	if ended := call.Err(); ended != nil && !errors.Is(err, ended) {
		return fmt.Errorf("%w: %w", ended, err) // the driver reported the cancellation as its own error
	}
	return err
}
