package caller

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
)

// read executes a read and stores the fields that checkers compare in Seen.
func read(ctx context.Context, cc *grpc.ClientConn, spec *history.Spec) (history.Response, *weirv1.ResponseHeader, error) {
	options := &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_LINEARIZABLE}
	if spec.Stale {
		options.Consistency = weirv1.Consistency_CONSISTENCY_STALE
	}
	switch spec.Kind { //nolint:exhaustive // the default case is ReadBarrier; other kinds are not reads
	case history.ReadDispatcher:
		resp, err := weirv1.NewDispatchersClient(cc).GetDispatcher(ctx, &weirv1.GetDispatcherRequest{Read: options, Dispatcher: spec.Dispatcher})
		d := resp.GetDispatcher()
		a := okResponse(resp.GetHeader(), nil)
		a.Dispatcher, a.Epoch, a.Operator = d.GetId(), d.GetEpoch(), d.GetOperator()
		a.Seen = map[string]string{"phase": enum(d.GetPhase(), "PHASE_"), "node": d.GetNode()}
		return a, resp.GetHeader(), err
	case history.ReadOperator:
		resp, err := weirv1.NewOperatorsClient(cc).GetOperator(ctx, &weirv1.GetOperatorRequest{Read: options, OpId: spec.Operator})
		o := resp.GetOperator()
		a := okResponse(resp.GetHeader(), nil)
		a.Operator, a.Dispatcher, a.Epoch = o.GetId(), o.GetDispatcher(), o.GetEpoch()
		a.Seen = map[string]string{"ended": strconv.FormatBool(o.GetEnded() != 0), "aborting": strconv.FormatBool(o.GetAborting())}
		return a, resp.GetHeader(), err
	default:
		resp, err := weirv1.NewBarriersClient(cc).GetBarrier(ctx, &weirv1.GetBarrierRequest{
			Read: options, Changefeed: spec.Changefeed, At: &weirv1.Position{Ts: spec.TS, Stage: weirv1.Stage_STAGE_SYNC_POINT},
		})
		b := resp.GetBarrier()
		a := okResponse(resp.GetHeader(), nil)
		a.Seen = map[string]string{"status": enum(b.GetStatus(), "BARRIER_STATUS_"), "permission": strconv.FormatUint(b.GetPermission(), 10)}
		for name, index := range map[string]uint64{
			"opened": b.GetOpenedAt(), "granted": b.GetGrantedAt(), "written": b.GetWrittenAt(), "ended": b.GetEndedAt(),
		} {
			a.Seen[name] = strconv.FormatUint(index, 10)
		}
		return a, resp.GetHeader(), err
	}
}

func enum(v fmt.Stringer, prefix string) string {
	return strings.ToLower(strings.TrimPrefix(v.String(), prefix))
}
