package verification

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const (
	// sliceScan is how long a slice reads pages. A slice that is interrupted by a schema change is lost, so the next is shorter.
	sliceScan = 2 * time.Second
	// slicePatience is how long a slice waits for a lagging sink. It is well within taskTimeout.
	slicePatience = 2 * time.Minute
	// A scheduled verification rests after each slice, for restFactor times as long as the slice took.
	restFactor = 3

	// A table's comparison is abandoned if the table is being copied, altered or locked for obstaclePatience, or after
	// maxSliceFailures errors in a row.
	obstaclePatience = time.Minute
	maxSliceFailures = 5
	slicePause       = 200 * time.Millisecond

	// maxRepairs allows a second repair, because a dispatcher discards the first if the table is altered before it gets
	// there.
	maxRepairs = 2
)

var errTableDropped = errors.New("the table has left the changefeed")

// tableComparison is a verification's work on one table.
type tableComparison struct {
	*verification
	id         fsm.TableID
	selectedAs fsm.TableRef

	// These are guarded by verification.mu, and changed only by the goroutine that compares the table.
	begun bool
	found *weirv1.TableVerification
}

// run compares the table, and again after each repair.
func (t *tableComparison) run(ctx context.Context) error {
	t.update(func() { t.begun = true })
	for repairs := 0; ; repairs++ {
		view, _, err := t.current()
		if err != nil {
			return err
		}
		p := &tablePass{tableComparison: t, slice: &weirv1.Slice{Repair: t.repair && repairs < maxRepairs}, scan: sliceScan}
		t.update(func() { forgetFindings(t.found) })
		for !p.ended {
			if err := p.step(ctx); err != nil {
				return err
			}
		}
		if !p.repaired {
			t.update(func() { t.conclude(p.differs) })
			return t.recordVerdict(ctx, view.Meta().Index)
		}
	}
}

func (t *tableComparison) conclude(definitionDiffers bool) {
	t.found.Verdict, t.found.EstimatedRows = verdictOf(t.found), t.found.GetRows()
	if definitionDiffers {
		t.found.Verdict = weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT
	}
	if t.found.GetReason() != "" || t.found.GetUndecided() == 0 {
		return
	}
	t.found.Reason, t.found.Detail = taskreason.RowsChanging, "some rows changed at the source whenever they were compared"
	if _, feed, err := t.current(); err == nil && feed.Status != fsm.ChangefeedRunning {
		t.found.Reason, t.found.Detail = health.ReasonPaused, "some rows differ, but lag may explain that, because the changefeed is not running"
	}
}

// tablePass is one comparison of a table from its first key to its last.
type tablePass struct {
	*tableComparison
	slice *weirv1.Slice
	scan  time.Duration
	// untilWrong ends the pass at the first slice with a missing or changed row.
	untilWrong bool

	// Since the last slice that succeeded.
	blockedFor time.Duration
	failures   int

	ended, repaired bool
	differs         bool // in its definition
}

// step attempts the next slice.
func (p *tablePass) step(ctx context.Context) error {
	view, feed, err := p.current()
	if err != nil {
		return err
	}
	table, exists := view.Table(p.id)
	if !exists || table.Dropping {
		return errTableDropped
	}
	running := feed.Status == fsm.ChangefeedRunning
	p.slice.ScanMs, p.slice.PatienceMs = uint32(p.scan.Milliseconds()), 0
	if running {
		p.slice.PatienceMs = uint32(slicePatience.Milliseconds())
	}
	task := ReadBackTask(view, feed, weirv1.TaskKind_TASK_KIND_COMPARE_TABLE)
	task.Tables, task.Slice = []*weirv1.TableSpec{{Schema: table.Schema, Name: table.Name}}, p.slice
	beganMS := p.verifier.host.Wall()
	result, err := p.verifier.tasks.RunIf(ctx, task, func(now *fsm.View) bool {
		feedNow, _ := now.ChangefeedByID(feed.ID)
		tableNow, exists := now.Table(p.id)
		return feedNow.StatusAt == feed.StatusAt && exists && !tableNow.Dropping
	})
	took := time.Duration(max(p.verifier.host.Wall()-beganMS, 0)) * time.Millisecond
	failure, failed := errors.AsType[*apierror.TaskError](err)
	switch {
	case errors.Is(err, taskboard.ErrObsolete):
		return nil
	case failed && failure.Failure.GetReason() == taskreason.NeedsPgoutput:
		return err
	case failed:
		p.failures++
		return p.retry(ctx, failure.Failure.GetReason(), failure.Error(), took, p.failures < maxSliceFailures)
	case err != nil:
		return err
	}
	if found := result.GetSlice().GetFound(); found.GetVerdict() == 0 {
		return p.retry(ctx, found.GetReason(), found.GetDetail(), took, running && result.GetSlice().GetTemporary())
	}
	p.accept(result.GetSlice())
	if p.scheduled {
		return p.verifier.host.Sleep(ctx, restFactor*min(took, sliceScan)) // any longer time was spent waiting for the sink
	}
	return nil
}

func (p *tablePass) accept(result *weirv1.SliceResult) {
	found := result.GetFound()
	p.update(func() { addSlice(p.found, result) })
	p.slice.Cursor, p.ended = result.GetCursor(), len(result.GetCursor()) == 0
	p.scan, p.blockedFor, p.failures = min(2*p.scan+slicePause, sliceScan), 0, 0
	p.repaired = p.repaired || found.GetRepairedRows() > 0 || found.GetCopiedAgain()
	p.differs = found.GetReason() != ""
	p.ended = p.ended || (p.untilWrong && found.GetMissing()+found.GetChanged() > 0)
}

// retry records why a slice could not be compared. If the obstacle is temporary and has not lasted too long, it pauses
// before the next attempt. Otherwise it ends the pass, and the table counts as not compared.
func (p *tablePass) retry(ctx context.Context, reason, detail string, took time.Duration, temporary bool) error {
	// Without a reason, a table that was never compared would be judged equal.
	if reason == "" {
		reason, detail = taskreason.SourceError, "the agent has returned no result"
	}
	p.update(func() { p.found.Reason, p.found.Detail = reason, detail })
	p.scan, p.blockedFor = p.scan/4, p.blockedFor+took+slicePause
	p.ended = !temporary || p.blockedFor > obstaclePatience
	if p.ended {
		return nil
	}
	return p.verifier.host.Sleep(ctx, slicePause)
}
