package server

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/planning"
)

const (
	// sliceScan is how long a slice reads pages. A slice that is interrupted by a schema change is lost, so the next is shorter.
	sliceScan = 2 * time.Second
	// slicePatience is how long a slice waits for a lagging sink. It is well within taskTimeout.
	slicePatience = 2 * time.Minute
	// restFactor times the length of a slice is how long a scheduled verification rests after it.
	restFactor = 3

	// A table is given up after obstaclePatience in which it was being copied, altered or locked, or after maxSliceFailures errors.
	obstaclePatience = time.Minute
	maxSliceFailures = 5
	slicePause       = 200 * time.Millisecond

	// maxRepairs allows for a repair that a dispatcher discards, because the table was altered before it got there.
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
		t.update(func() { planning.ForgetFindings(t.found) })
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
	t.found.Verdict, t.found.EstimatedRows = planning.VerdictOf(t.found), t.found.GetRows()
	if definitionDiffers {
		t.found.Verdict = weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT
	}
	if t.found.GetReason() != "" || t.found.GetUndecided() == 0 {
		return
	}
	t.found.Reason, t.found.Detail = planning.ReasonRowsChanging, "some rows changed at the source whenever they were compared"
	if _, feed, err := t.current(); err == nil && feed.Status != fsm.ChangefeedRunning {
		t.found.Reason, t.found.Detail = health.ReasonPaused, "some rows differ, but lag may explain that, because the changefeed is not running"
	}
}

// tablePass is one comparison of a table from its first key to its last.
type tablePass struct {
	*tableComparison
	slice *weirv1.Slice
	scan  time.Duration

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
	task := readBackTask(view, feed, weirv1.TaskKind_TASK_KIND_COMPARE_TABLE)
	task.Tables, task.Slice = []*weirv1.TableSpec{{Schema: table.Schema, Name: table.Name}}, p.slice
	beganMS := p.server.config.Wall()
	result, err := p.server.runTaskIf(ctx, task, func(now *fsm.View) bool {
		feedNow, _ := now.ChangefeedByID(feed.ID)
		tableNow, exists := now.Table(p.id)
		return feedNow.StatusAt == feed.StatusAt && exists && !tableNow.Dropping
	})
	took := time.Duration(max(p.server.config.Wall()-beganMS, 0)) * time.Millisecond
	failure, failed := errors.AsType[*taskError](err)
	switch {
	case errors.Is(err, errObsolete):
		return nil
	case failed && failure.failure.GetReason() == planning.ReasonNeedsPgoutput:
		return err
	case failed:
		p.failures++
		return p.retry(ctx, failure.failure.GetReason(), failure.Error(), took, p.failures < maxSliceFailures)
	case err != nil:
		return err
	}
	if found := result.GetSlice().GetFound(); found.GetVerdict() == 0 {
		return p.retry(ctx, found.GetReason(), found.GetDetail(), took, running && result.GetSlice().GetTemporary())
	}
	p.accept(result.GetSlice())
	if p.scheduled {
		return p.server.sleep(ctx, restFactor*min(took, sliceScan)) // any longer time was spent waiting for the sink
	}
	return nil
}

func (p *tablePass) accept(result *weirv1.SliceResult) {
	found := result.GetFound()
	p.update(func() { planning.AddSlice(p.found, result) })
	p.slice.Cursor, p.ended = result.GetCursor(), len(result.GetCursor()) == 0
	p.scan, p.blockedFor, p.failures = min(2*p.scan+slicePause, sliceScan), 0, 0
	p.repaired = p.repaired || found.GetRepairedRows() > 0 || found.GetCopiedAgain()
	p.differs = found.GetReason() != ""
}

// retry shows why a slice could not be compared. It pauses before the next attempt, or gives the table up.
func (p *tablePass) retry(ctx context.Context, reason, detail string, took time.Duration, mayPass bool) error {
	if reason == "" { // the verdict would be "equal"
		reason, detail = planning.ReasonSourceError, "the agent has returned no result"
	}
	p.update(func() { p.found.Reason, p.found.Detail = reason, detail })
	p.scan, p.blockedFor = p.scan/4, p.blockedFor+took+slicePause
	p.ended = !mayPass || p.blockedFor > obstaclePatience
	if p.ended {
		return nil
	}
	return p.server.sleep(ctx, slicePause)
}
