package verification

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// verifyRetry bounds the pause after a scheduled verification that could not end, for example because the source is down.
const verifyRetry = time.Minute

// StartDue starts the scheduled verifications whose time has come. A new leader starts an unfinished one over.
func (vr *Verifier) StartDue(ctx context.Context, view *fsm.View) {
	for feed := range view.Changefeeds() {
		if !vr.isDue(feed) {
			continue
		}
		if _, running := vr.verifying.LoadOrStore(feed.ID, struct{}{}); !running {
			vr.host.Go(func() { vr.verifyOnSchedule(ctx, feed.ID) })
		}
	}
}

func (vr *Verifier) isDue(feed fsm.Changefeed) bool {
	return feed.Status == fsm.ChangefeedRunning && feed.Verification.EveryMS != 0 && vr.host.Wall() >= feed.Verification.DueMS()
}

func (vr *Verifier) verifyOnSchedule(ctx context.Context, id fsm.ChangefeedID) {
	defer vr.verifying.Delete(id)
	view, err := vr.host.Read(ctx) // the local state may lack the end of the previous verification
	if err != nil {
		return
	}
	feed, _ := view.ChangefeedByID(id)
	if !vr.isDue(feed) {
		return
	}
	v, err := vr.newVerification(view, feed.Name, nil)
	if err == nil {
		v.scheduled = true
		err = v.run(ctx)
	}
	if _, deposed := vr.host.LeaderView(); err != nil && deposed == nil && !errors.Is(err, errUnscheduled) {
		vr.host.Logger.Warn("a scheduled verification failed", "changefeed", feed.Name, "error", err)
		_ = vr.host.Sleep(ctx, min(time.Duration(feed.Verification.EveryMS)*time.Millisecond, verifyRetry)) // the server may be stopping
	}
}

// record stores an outcome.
func (v *verification) record(ctx context.Context, command fsm.Command) error {
	if _, _, err := v.current(); err != nil {
		return err
	}
	_, err := v.verifier.host.Propose(ctx, &weirv1.RequestHeader{By: "verification"}, command)
	if e, ok := errors.AsType[*apierror.RejectedError](err); ok && e.Verdict.Reason == fsm.UnknownTable {
		return errTableDropped
	}
	return err
}

// recordVerdict stores a difference as soon as its table is done, because the other tables may take hours.
func (t *tableComparison) recordVerdict(ctx context.Context, beganAt uint64) error {
	view, _, err := t.current()
	if err != nil {
		return err
	}
	table, _ := view.Table(t.id)
	switch verdict := t.found.GetVerdict(); {
	case verdict == weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT:
		t.verifier.host.Logger.Warn("a replica differs from its source", "changefeed", t.feed.Name,
			"table", fsm.TableRef{Schema: table.Schema, Name: table.Name}.String(), "missing", t.found.GetMissing(),
			"extra", t.found.GetExtra(), "changed", t.found.GetChanged(), "detail", t.found.GetDetail())
		return t.record(ctx, &fsm.RecordComparison{Table: t.id, Differs: true, BeganAt: beganAt})
	case verdict == weirv1.TableVerdict_TABLE_VERDICT_EQUAL && table.Difference.At != 0:
		return t.record(ctx, &fsm.RecordComparison{Table: t.id, BeganAt: beganAt})
	default:
		return nil
	}
}
