package changefeed

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// MonitoringFlags holds the flags of changefeed create and changefeed update that need no pause. Each is a request of its own.
type MonitoringFlags struct {
	LagThreshold *time.Duration `placeholder:"DURATION" help:"Report the changefeed as degraded while its lag is above this. 0 restores the default of 1m."`
	VerifyEvery  *time.Duration `placeholder:"DURATION" help:"Compare the sink with the source at a quarter of full speed, with this pause between two runs, and report differences in the changefeed's health. 0 disables that, and forgets the differences."`
}

// check rejects the flags before the command changes anything. source is empty if the command does not name one.
func (f *MonitoringFlags) check(source string) error {
	outside := func(d *time.Duration, leastMS, mostMS int64) bool {
		return d != nil && *d != 0 && (d.Milliseconds() < leastMS || d.Milliseconds() > mostMS)
	}
	switch {
	case outside(f.LagThreshold, fsm.MinLagThresholdMS, fsm.MaxLagThresholdMS):
		return call.Usage("--lag-threshold %s is out of range", *f.LagThreshold).Next("use 0, or a duration from 1s to 720h")
	case outside(f.VerifyEvery, fsm.MinVerifyEveryMS, fsm.MaxVerifyEveryMS):
		return call.Usage("--verify-every %s is out of range", *f.VerifyEvery).Next("use 0, or a duration from 1s to 8784h")
	case f.VerifyEvery != nil && source != "" && !fsm.HasSlot(source):
		return call.Usage("--verify-every applies only to a PostgreSQL source").Next("omit it")
	}
	return nil
}

// monitoringSetting is the request for one flag.
type monitoringSetting struct {
	// flag includes the value. idSuffix ends a derived request id, and result completes the sentence "changefeed NAME ...".
	flag, idSuffix, result string
	method                 string
	request                func(*weirv1.RequestHeader) proto.Message
	response               interface{ GetHeader() *weirv1.ResponseHeader }
}

// settings returns the requests for the flags that are given. The schedule is first: only it can be rejected for an existing
// changefeed, and the command has then changed nothing.
func (f *MonitoringFlags) settings(name string) (all []monitoringSetting) {
	if every := f.VerifyEvery; every != nil {
		result := "is verified every " + every.String()
		if *every == 0 {
			result = "has no scheduled verifications"
		}
		all = append(all, monitoringSetting{
			flag: "--verify-every " + every.String(), idSuffix: "verify", result: result,
			method: weirv1.Verifications_ScheduleVerification_FullMethodName, response: &weirv1.ScheduleVerificationResponse{},
			request: func(h *weirv1.RequestHeader) proto.Message {
				return &weirv1.ScheduleVerificationRequest{Header: h, Name: name, EveryMs: uint64(every.Milliseconds())}
			},
		})
	}
	if lag := f.LagThreshold; lag != nil {
		result := "has a lag threshold of " + lag.String()
		if *lag == 0 {
			result = "has the default lag threshold"
		}
		all = append(all, monitoringSetting{
			flag: "--lag-threshold " + lag.String(), idSuffix: "lag", result: result,
			method: weirv1.Monitoring_SetLagThreshold_FullMethodName, response: &weirv1.SetLagThresholdResponse{},
			request: func(h *weirv1.RequestHeader) proto.Message {
				return &weirv1.SetLagThresholdRequest{Header: h, Name: name, LagThresholdMs: uint64(lag.Milliseconds())}
			},
		})
	}
	return all
}

// sendSettings sends the settings once the command's main request has succeeded. Their request ids are derived from that request's,
// so repeating the command with --request-id completes it.
func sendSettings(ctx context.Context, x *call.Call, main *weirv1.RequestHeader, name string, settings []monitoringSetting) error {
	var unapplied []string
	var cause error
	for _, s := range settings {
		header := proto.CloneOf(main)
		header.RequestId = fmt.Sprintf("%.16x#%s", sha256.Sum256([]byte(main.GetRequestId())), s.idSuffix)
		if err := x.API.Invoke(ctx, s.method, s.request(header), s.response); err != nil {
			unapplied = append(unapplied, s.flag)
			cause = cmp.Or(cause, err)
		}
	}
	if cause == nil {
		return nil
	}
	flags := strings.Join(unapplied, " ")
	return call.Failed("changefeed %s has its other settings, but not %s", name, flags).Because("%v", cause).
		Next("run: weir changefeed update %s %s", shellword.Quote(name), flags)
}

// updateSettings is changefeed update without other flags. The first setting is its main request.
func updateSettings(x *call.Call, m call.Mutation, name string, settings []monitoringSetting) error {
	header, err := x.Header(m)
	if err != nil {
		return err
	}
	first := settings[0]
	req := first.request(header)
	return x.Mutate(m, req, func(ctx context.Context) error {
		if err := x.API.Invoke(ctx, first.method, req, first.response); err != nil {
			return err
		}
		if err := sendSettings(ctx, x, header, name, settings[1:]); err != nil {
			return err
		}
		var results []string
		for _, s := range settings {
			results = append(results, s.result)
		}
		return x.PrintDone(first.response.GetHeader(), call.Done{Changefeed: name}, "changefeed %s %s", name, strings.Join(results, ", and "))
	})
}
