package cli

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/shellword"
)

// VerifySchedule holds the flag that changefeed create and changefeed update share.
type VerifySchedule struct {
	VerifyEvery *time.Duration `placeholder:"DURATION" help:"Compare the sink with the source at a quarter of full speed, with this pause between two runs, and report differences in the changefeed's health. 0 disables that, and forgets the differences."`
}

// check rejects the flag before the command changes anything. source is empty if the command does not name one.
func (s *VerifySchedule) check(x *call, source string) error {
	if s.VerifyEvery == nil {
		return nil
	}
	if ms := s.VerifyEvery.Milliseconds(); *s.VerifyEvery != 0 && (ms < fsm.MinVerifyEveryMS || ms > fsm.MaxVerifyEveryMS) {
		return usage("--verify-every %s: want 0, or a duration from 1s to 8784h", *s.VerifyEvery)
	}
	if source != "" && !fsm.HasSlot(source) {
		return usage("--verify-every applies only to a PostgreSQL source; omit it")
	}
	return x.withClient(func(ctx context.Context, api *client.Client) error { return requireLevel(ctx, api, fsm.Level4) })
}

func (s *VerifySchedule) scheduleRequest(header *weirv1.RequestHeader, name string) *weirv1.ScheduleVerificationRequest {
	return &weirv1.ScheduleVerificationRequest{Header: header, Name: name, EveryMs: uint64(s.VerifyEvery.Milliseconds())}
}

// scheduleAfter sends the schedule once the command's main request has succeeded. Its request id is derived from that request's,
// so repeating the command with --request-id completes it.
func (s *VerifySchedule) scheduleAfter(ctx context.Context, x *call, main *weirv1.RequestHeader, name string) error {
	if s.VerifyEvery == nil {
		return nil
	}
	header := proto.CloneOf(main)
	header.RequestId = fmt.Sprintf("%.16x#verify", sha256.Sum256([]byte(main.GetRequestId())))
	if _, err := weirv1.NewVerificationsClient(x.api).ScheduleVerification(ctx, s.scheduleRequest(header, name)); err != nil {
		return failed("the other settings of changefeed %s are applied, but not --verify-every (%v); "+
			"run: weir changefeed update %s --verify-every %s",
			name, err, shellword.Quote(name), *s.VerifyEvery)
	}
	return nil
}

// scheduleOnly is changefeed update without other settings, which needs no pause.
func (s *VerifySchedule) scheduleOnly(x *call, m Mutation, name string) error {
	header, err := x.header(m)
	if err != nil {
		return err
	}
	req := s.scheduleRequest(header, name)
	return x.mutate(m, req, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := weirv1.NewVerificationsClient(conn).ScheduleVerification(ctx, req)
		if err != nil {
			return err
		}
		if req.GetEveryMs() == 0 {
			return x.printDone(r.GetHeader(), Done{Changefeed: name}, "changefeed %s has no scheduled verifications", name)
		}
		return x.printDone(r.GetHeader(), Done{Changefeed: name}, "changefeed %s is verified every %s", name, *s.VerifyEvery)
	})
}
