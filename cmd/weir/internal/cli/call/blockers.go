package call

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/position"
)

const blockerPoll = time.Second

// WatchBlockers tells the user which open transactions keep PostgreSQL from creating a request's slot, while the request
// waits. The caller passes the request's result to explain. That ends the watching and, if the request has timed out, adds
// the transactions to the error.
func (x *Call) WatchBlockers(ctx context.Context, req *weirv1.CreateChangefeedRequest) (explain func(error) error) {
	if !fsm.HasSlot(req.GetSource()) || !position.IsZero(req.GetStart()) {
		return func(err error) error { return err }
	}
	ctx, cancel := context.WithCancel(ctx)
	source, last := req.GetSource(), make(chan string, 1)
	go func() {
		var waitsFor string
		for round := 0; clock.Sleep(ctx, clock.SystemTimers{}, min(blockerPoll, x.Flags.Timeout/3)) == nil; round++ {
			if blockers, err := x.blockers(ctx, source); err == nil {
				waitsFor = Abbreviate(blockers, "; ")
			}
			if waitsFor != "" && round%5 == 0 {
				x.Remark("weir: the replication slot waits for open transactions at the source: %s", waitsFor)
			}
		}
		last <- waitsFor
	}()
	return func(err error) error {
		cancel()
		waitsFor := <-last
		if err == nil || waitsFor == "" || IsRejected(err) {
			return err
		}
		e := Classify(err)
		return Saying(*e, advice.With(e.Parts().Summary, "end them, or raise --timeout").
			Because("the replication slot waits for these transactions at the source: %s", waitsFor))
	}
}

func (x *Call) blockers(ctx context.Context, source string) ([]string, error) {
	resp, err := weirv1.NewSourcesClient(x.API).ListBlockers(ctx, &weirv1.ListBlockersRequest{Source: source})
	if !CannotInspect(err) {
		return resp.GetBlockers(), err
	}
	result, err := RunLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_BLOCKERS, Source: source})
	return result.GetBlockers(), err
}

// CannotInspect reports whether the cluster lacks the agents or the method for a query, which the CLI then runs itself.
func CannotInspect(err error) bool {
	return NeedsFallback(err) || (err != nil && Classify(err).Class == client.Fault && Classify(err).Facts["node"] == "")
}
