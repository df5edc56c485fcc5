package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/shellword"
)

// verifyRetry bounds the pause after a scheduled verification that could not end, for example because the source is down.
const verifyRetry = time.Minute

// ScheduleVerification implements weir.v1.
func (s *Server) ScheduleVerification(
	ctx context.Context, req *weirv1.ScheduleVerificationRequest,
) (*weirv1.ScheduleVerificationResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ScheduleVerificationResponse{Header: s.verdictHeader(v)}, nil
}

func scheduleVerification(view *fsm.View, req *weirv1.ScheduleVerificationRequest) (fsm.Command, error) {
	if level := view.RequireLevel(fsm.Level4); !level.OK() { // older servers cannot decode the command
		return nil, &RejectedError{Verdict: level}
	}
	if feed, exists := view.Changefeed(req.GetName()); exists && req.GetEveryMs() != 0 {
		if err := checkVerifiable(feed); err != nil {
			return nil, err
		}
	}
	return &fsm.ScheduleVerification{Name: req.GetName(), EveryMS: req.GetEveryMs()}, nil
}

// startDueVerifications starts the scheduled verifications whose time has come. A new leader starts an unfinished one over.
func (s *Server) startDueVerifications(ctx context.Context, view *fsm.View) {
	for feed := range view.Changefeeds() {
		if !s.isDue(feed) {
			continue
		}
		if _, running := s.verifying.LoadOrStore(feed.ID, struct{}{}); !running {
			s.background.Go(func() { s.verifyOnSchedule(ctx, feed.ID) })
		}
	}
}

func (s *Server) isDue(feed fsm.Changefeed) bool {
	return feed.Status == fsm.ChangefeedRunning && feed.Verification.EveryMS != 0 && s.config.Wall() >= feed.Verification.DueMS()
}

func (s *Server) verifyOnSchedule(ctx context.Context, id fsm.ChangefeedID) {
	defer s.verifying.Delete(id)
	view, err := s.replica.Read(ctx) // the local state may lack the end of the previous verification
	if err != nil {
		return
	}
	feed, _ := view.ChangefeedByID(id)
	if !s.isDue(feed) {
		return
	}
	v, err := s.newVerification(view, feed.Name, nil)
	if err == nil {
		v.scheduled = true
		err = v.run(ctx)
	}
	if _, deposed := s.leaderView(); err != nil && deposed == nil && !errors.Is(err, errUnscheduled) {
		s.config.Logger.Warn("a scheduled verification failed", "changefeed", feed.Name, "error", err)
		_ = s.sleep(ctx, min(time.Duration(feed.Verification.EveryMS)*time.Millisecond, verifyRetry)) // the server may be stopping
	}
}

// record stores an outcome, if the cluster can. Below feature level 4, only the client learns of it.
func (v *verification) record(ctx context.Context, command fsm.Command) error {
	view, _, err := v.current()
	if err != nil {
		return err
	}
	if level := view.RequireLevel(fsm.Level4); !level.OK() {
		return nil
	}
	_, err = v.server.propose(ctx, &weirv1.RequestHeader{By: "verification"}, command)
	if e, ok := errors.AsType[*RejectedError](err); ok && e.Verdict.Reason == fsm.UnknownTable {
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
		t.server.config.Logger.Warn("a replica differs from its source", "changefeed", t.feed.Name,
			"table", fsm.TableRef{Schema: table.Schema, Name: table.Name}.String(), "missing", t.found.GetMissing(),
			"extra", t.found.GetExtra(), "changed", t.found.GetChanged(), "detail", t.found.GetDetail())
		return t.record(ctx, &fsm.RecordComparison{Table: t.id, Differs: true, BeganAt: beganAt})
	case verdict == weirv1.TableVerdict_TABLE_VERDICT_EQUAL && table.Difference.At != 0:
		return t.record(ctx, &fsm.RecordComparison{Table: t.id, BeganAt: beganAt})
	default:
		return nil
	}
}

// checkReplicas lists the tables that differ, and a scheduled verification that was incomplete.
func (c *concernList) checkReplicas(feed fsm.Changefeed) {
	for t := range c.view.Tables(feed.ID) {
		if t.Difference.At == 0 || t.Dropping {
			continue
		}
		name := fsm.TableRef{Schema: t.Schema, Name: t.Name}.String()
		c.all = append(c.all, &weirv1.Concern{
			Severity: actionRequired, Reason: health.ReasonDiffers, Subject: "table " + name + " of changefeed " + feed.Name,
			Changefeed: feed.Name, Table: &weirv1.TableRef{Schema: t.Schema, Name: t.Name}, Index: t.Difference.At,
			SinceUnixMs: t.Difference.SinceMS,
			Detail:      "its replica differs from the source", NextStep: "List the rows and find the cause; then add --repair to rewrite them.",
			Command: health.VerifyCommand(feed.Name, name),
		})
	}
	if v := feed.Verification; v.EveryMS != 0 && v.NotCompared > 0 {
		c.all = append(c.all, &weirv1.Concern{
			Severity: warning, Reason: planning.ReasonIncomplete, Subject: "changefeed " + feed.Name, Changefeed: feed.Name,
			SinceUnixMs: v.FinishedMS,
			Detail:      fmt.Sprintf("its last verification could not compare %d of its tables", v.NotCompared),
			NextStep:    "Verify it again to see the reasons.", Command: "weir changefeed verify " + shellword.Quote(feed.Name),
		})
	}
}

func verificationToProto(v fsm.Verification) *weirv1.VerificationStatus {
	if v == (fsm.Verification{}) {
		return nil
	}
	return &weirv1.VerificationStatus{EveryMs: v.EveryMS, FinishedUnixMs: v.FinishedMS, NotCompared: v.NotCompared}
}
