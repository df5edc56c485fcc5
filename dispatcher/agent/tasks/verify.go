package tasks

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/internal/base/position"
)

const (
	// maxDifferences is the number of differing keys that one slice reports. The others are only counted.
	maxDifferences = 20
	// maxKeyText bounds a key in a report.
	maxKeyText = 200
)

func sourcePosition(ctx context.Context, task *weirv1.Task) (at *weirv1.Position, err error) {
	err = postgres.ReadBack(task.GetSource(), func(source verify.Source) error {
		now, err := source.Position(ctx)
		at = position.Encode(now)
		return err
	})
	return at, err
}

func withReplica(ctx context.Context, task *weirv1.Task, use func(verify.Sink) error) error {
	sink, err := openSink(task.GetSink(), 0)
	if err != nil {
		return err
	}
	owner := verify.Owner{Cluster: task.GetCluster(), Changefeed: task.GetChangefeed(), Run: task.GetRun()}
	// The sink would explain an error of the source as one of its own.
	var ofSource *verify.SourceError
	err = sink.ReadBack(ctx, task.GetSink(), owner, func(replica verify.Sink) error {
		if err := use(replica); !errors.As(err, &ofSource) {
			return err
		}
		return nil
	})
	if ofSource != nil {
		return ofSource.Err
	}
	return err
}

// checkPosition returns a table of which the sink lacks changes up to the task's start, or nil. It prefers a skipped table, for
// which waiting is pointless.
func checkPosition(ctx context.Context, task *weirv1.Task) (lacking *weirv1.SliceResult, err error) {
	at, err := position.Decode(task.GetStart())
	if err != nil {
		return nil, err
	}
	err = withReplica(ctx, task, func(sink verify.Sink) error {
		for _, name := range namesOf(task.GetTables()) {
			state, err := sink.State(ctx, name.Ref())
			if err != nil {
				return err
			}
			if state.Has(at) {
				continue
			}
			if state.Incomplete == nil {
				state.Incomplete = &verify.ObstacleError{
					Reason: verify.ReasonBehind, Detail: "the sink is at " + state.Position.String(), Temporary: true,
				}
			}
			lacking = encodeObstacle(name, state.Incomplete)
			if !lacking.GetTemporary() {
				break
			}
		}
		return nil
	})
	return lacking, err
}

func encodeObstacle(table dispatcher.TableName, o *verify.ObstacleError) *weirv1.SliceResult {
	return &weirv1.SliceResult{Temporary: o.Temporary, Found: &weirv1.TableVerification{
		Table: &weirv1.TableRef{Schema: table.Schema, Name: table.Name}, Reason: o.Reason, Detail: strings.ToValidUTF8(o.Detail, "?"),
	}}
}

// compareTable compares one slice, and requests its repair if the task says so.
func compareTable(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.SliceResult, error) {
	if len(task.GetTables()) != 1 {
		return nil, malformed("a comparison takes one table")
	}
	table, slice := namesOf(task.GetTables())[0], task.GetSlice()
	req := verify.Request{
		Table: table.Ref(), Cursor: slice.GetCursor(),
		ScanFor: time.Duration(slice.GetScanMs()) * time.Millisecond, Patience: time.Duration(slice.GetPatienceMs()) * time.Millisecond,
	}
	var result *verify.Result
	err := postgres.ReadBack(task.GetSource(), func(source verify.Source) error {
		return withReplica(ctx, task, func(sink verify.Sink) (err error) {
			result, err = verify.Compare(ctx, source, sink, req)
			return err
		})
	})
	if o, ok := errors.AsType[*verify.ObstacleError](err); ok {
		return encodeObstacle(table, o), nil
	}
	if err != nil {
		return nil, err
	}
	out := encodeSlice(result)
	if !slice.GetRepair() || out.GetFound().GetVerdict() != weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT {
		return out, nil
	}
	if confirm != nil {
		if err := confirm(ctx); err != nil {
			return nil, err
		}
	}
	if result.Mismatch != "" { // only a new copy changes a replica's definition
		out.Found.CopiedAgain = true
		return out, postgres.RequestCopy(ctx, task.GetSource(), task.GetSlot(), []dispatcher.TableName{table}, schema.CopyReplace)
	}
	out.Found.RepairedRows = out.GetFound().GetMissing() + out.GetFound().GetExtra() + out.GetFound().GetChanged()
	return out, postgres.RequestRepair(ctx, task.GetSource(), task.GetSlot(), table.Ref(), result)
}

func encodeSlice(r *verify.Result) *weirv1.SliceResult {
	found := &weirv1.TableVerification{Verdict: weirv1.TableVerdict_TABLE_VERDICT_EQUAL, Rows: r.Rows, EstimatedRows: r.EstimatedRows}
	counts := map[verify.Kind]*uint64{
		verify.Missing: &found.Missing, verify.Extra: &found.Extra, verify.Changed: &found.Changed, verify.Undecided: &found.Undecided,
	}
	for _, d := range r.Differences {
		*counts[d.Kind]++
		if len(found.GetDifferences()) < maxDifferences {
			text := "(" + strings.Join(r.KeyColumns, ", ") + ")=(" + strings.Join(d.Key, ", ") + ")"
			found.Differences = append(found.Differences, &weirv1.RowDifference{
				Kind: weirv1.DifferenceKind(d.Kind), Key: strings.ToValidUTF8(text[:min(len(text), maxKeyText)], "?"),
			})
		}
	}
	if r.Mismatch != "" {
		found.Reason, found.Detail = taskreason.Mismatch, strings.ToValidUTF8(r.Mismatch, "?")
	}
	if r.Mismatch != "" || uint64(len(r.Differences)) > found.GetUndecided() {
		found.Verdict = weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT
	}
	return &weirv1.SliceResult{Found: found, Cursor: r.Cursor, Restarted: r.Restarted, RecountsExtra: r.RecountsExtra}
}
