package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// mutate proposes a request's command. A rejection is returned as an error.
func (s *Server) mutate(ctx context.Context, req mutation) (fsm.Verdict, error) {
	view, _, ok := s.replica.Local()
	if !ok {
		return fsm.Verdict{}, &Error{Kind: NotReady}
	}
	if s.needsAgent(view, req) {
		return s.mutatePlanned(ctx, req)
	}
	command, err := commandOf(view, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return s.propose(ctx, req.GetHeader(), command)
}

// commandOf converts a request to its command. The view resolves changefeed ids and, at feature level 1, supplies the state
// for the checks that Apply performs only from level 2 on.
func commandOf(view *fsm.View, req mutation) (fsm.Command, error) {
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		return createChangefeed(view, r)
	case *weirv1.UpdateChangefeedRequest:
		return updateChangefeed(view, r)
	case *weirv1.ScheduleVerificationRequest:
		return scheduleVerification(view, r)
	case *weirv1.PauseChangefeedRequest:
		return &fsm.PauseChangefeed{Name: r.GetName()}, nil
	case *weirv1.ResumeChangefeedRequest:
		return checkedResume(view, r)
	case *weirv1.RemoveChangefeedRequest:
		return removeChangefeed(view, r)
	case *weirv1.AddTablesRequest:
		return addTables(view, r)
	case *weirv1.DropTablesRequest:
		return dropTables(r), nil
	case *weirv1.AdmitOperatorRequest:
		return admitOperator("operator", r.GetOperator())
	case *weirv1.AdmitManyRequest:
		return admitMany(r)
	case *weirv1.CancelOperatorRequest:
		return &fsm.CancelOperator{Op: fsm.OpID(r.GetOpId())}, nil
	case *weirv1.DecideBarrierRequest:
		return decideBarrier(view, r)
	case *weirv1.SetPolicyRequest:
		return setPolicy(view, r)
	case *weirv1.SetPlacementRulesRequest:
		return setPlacement(view, r)
	case *weirv1.PinDispatcherRequest:
		return &fsm.PinDispatcher{Dispatcher: fsm.DispatcherID(r.GetDispatcher()), Node: fsm.NodeName(r.GetNode())}, requireLevel4(view)
	case *weirv1.ConfigureNodeRequest:
		return configureNode(view, r)
	case *weirv1.RemoveNodeRequest:
		return &fsm.RemoveNode{Node: fsm.NodeName(r.GetName())}, requireLevel4(view)
	case *weirv1.RegisterRequest:
		return registerNode(view, r)
	default:
		return nodeCommandOf(req)
	}
}

// checkedResume rejects an unsafe rewind that Apply would accept at feature level 1. A duplicate request skips the check, so
// that it gets its cached response.
func checkedResume(view *fsm.View, req *weirv1.ResumeChangefeedRequest) (fsm.Command, error) {
	command, err := resumeChangefeed(req)
	resume, ok := command.(*fsm.ResumeChangefeed)
	_, repeated := view.Request(fsm.RequestID(req.GetHeader().GetRequestId()))
	if !ok || repeated || view.Meta().Level >= fsm.Level2 {
		return command, err
	}
	if v := view.CheckRewind(resume); !v.OK() {
		v.Index = view.Meta().Index
		return nil, &RejectedError{Verdict: v}
	}
	return command, nil
}

// nodeCommandOf is commandOf for the node and server requests that need no state.
func nodeCommandOf(req mutation) (fsm.Command, error) {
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
			return nil, malformed("stopped", err.Error())
		}
		return command, nil
	case *weirv1.ReportExitRequest:
		return &fsm.ReportExit{
			Node: fsm.NodeName(r.GetNode()), BootID: r.GetBootId(), Exit: fsm.Exit{Incarnation: fsm.Incarnation(r.GetIncarnation())},
		}, nil
	case *weirv1.AnnounceServerRequest:
		return &fsm.AnnounceServer{
			Server: fsm.ServerID(r.GetServer()), Address: r.GetAddress(), HighestLevel: r.GetHighestLevel(),
		}, nil
	default:
		return nil, &Error{Kind: Internal, Err: fmt.Errorf("no command for request type %T", req)}
	}
}
