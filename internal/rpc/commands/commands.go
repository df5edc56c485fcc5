// Package commands validates mutating requests and converts them to commands of the state machine.
//
// It reads only the request and a view. [NeedsAgent] recognizes the requests that cannot be converted, or should not be
// proposed, before an agent has looked at the source or the sink.
package commands

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Request is a request that changes the state.
type Request interface {
	proto.Message
	GetHeader() *weirv1.RequestHeader
}

// Of validates a request and converts it to its command. It ignores the fields that make a request unresolved, except that
// it rejects an operator's split_at. The view resolves names to ids.
func Of(view *fsm.View, req Request) (fsm.Command, error) {
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		return createChangefeed(r)
	case *weirv1.UpdateChangefeedRequest:
		return updateChangefeed(view, r)
	case *weirv1.ScheduleVerificationRequest:
		return scheduleVerification(view, r)
	case *weirv1.PauseChangefeedRequest:
		return &fsm.PauseChangefeed{Name: r.GetName()}, nil
	case *weirv1.ResumeChangefeedRequest:
		return resumeChangefeed(view, r)
	case *weirv1.RemoveChangefeedRequest:
		return removeChangefeed(r)
	case *weirv1.AddTablesRequest:
		return addTables(r)
	case *weirv1.DropTablesRequest:
		return dropTables(r), nil
	case *weirv1.AdmitOperatorRequest:
		return AdmitOperator("operator", r.GetOperator())
	case *weirv1.AdmitManyRequest:
		return AdmitMany(r)
	case *weirv1.CancelOperatorRequest:
		return &fsm.CancelOperator{Op: fsm.OpID(r.GetOpId())}, nil
	case *weirv1.DecideBarrierRequest:
		return decideBarrier(view, r)
	case *weirv1.SetPolicyRequest:
		return setPolicy(r)
	case *weirv1.SetLagThresholdRequest:
		return &fsm.SetLagThreshold{Name: r.GetName(), ThresholdMS: r.GetLagThresholdMs()}, nil
	case *weirv1.SetPlacementRulesRequest:
		return setPlacement(view, r)
	case *weirv1.PinDispatcherRequest:
		return &fsm.PinDispatcher{Dispatcher: fsm.DispatcherID(r.GetDispatcher()), Node: fsm.NodeName(r.GetNode())}, nil
	case *weirv1.ConfigureNodeRequest:
		return configureNode(r)
	case *weirv1.RemoveNodeRequest:
		return &fsm.RemoveNode{Node: fsm.NodeName(r.GetName())}, nil
	case *weirv1.RegisterRequest:
		return registerNode(view, r)
	default:
		return groupCommandOf(view, req)
	}
}

// nodeCommandOf is [Of] for the requests about nodes and servers.
func nodeCommandOf(req Request) (fsm.Command, error) {
	switch r := req.(type) {
	case *weirv1.FenceNodeRequest:
		return &fsm.FenceNode{
			Node: fsm.NodeName(r.GetName()), Incarnation: fsm.Incarnation(r.GetIncarnation()), Why: r.GetWhy(),
		}, nil
	case *weirv1.StartDrainRequest:
		return &fsm.StartDrain{Node: fsm.NodeName(r.GetName())}, nil
	case *weirv1.ClearDrainRequest:
		return &fsm.ClearDrain{Node: fsm.NodeName(r.GetName())}, nil
	case *weirv1.GoodbyeRequest:
		command, err := nodewire.ToGoodbye(r)
		if err != nil {
			return nil, apierror.Malformed("stopped", err.Error())
		}
		return command, nil
	case *weirv1.ReportExitRequest:
		return reportExit(r), nil
	case *weirv1.AnnounceServerRequest:
		return &fsm.AnnounceServer{
			Server: fsm.ServerID(r.GetServer()), Address: r.GetAddress(), HighestLevel: r.GetHighestLevel(),
		}, nil
	default:
		return nil, &apierror.Error{Kind: apierror.Internal, Err: fmt.Errorf("no command for request type %T", req)}
	}
}

func reportExit(r *weirv1.ReportExitRequest) *fsm.ReportExit {
	c := &fsm.ReportExit{Node: fsm.NodeName(r.GetNode()), BootID: r.GetBootId(), Exit: fsm.Exit{Incarnation: fsm.Incarnation(r.GetIncarnation())}}
	c.Shard, c.Cause = r.GetShard(), r.GetCause()
	return c
}
