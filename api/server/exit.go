package server

import (
	"context"
	"fmt"
	"math"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// ReportExit implements weir.v1.
func (s *Server) ReportExit(ctx context.Context, req *weirv1.ReportExitRequest) (*weirv1.ReportExitResponse, error) {
	view, err := s.host.LocalView()
	if err != nil {
		return nil, err
	}
	command, err := commands.Of(view, req)
	if err != nil {
		return nil, err
	}
	if exit, ok := command.(*fsm.ReportExit); ok {
		s.texts.TakeFromExit(view, exit)
	}
	v, err := s.proposeExit(ctx, req.GetHeader(), command, exitOf(command))
	if err != nil {
		return nil, err
	}
	return &weirv1.ReportExitResponse{Header: s.verdictHeader(v)}, nil
}

// exitOf returns the command's exit field, or nil if it has none.
func exitOf(command fsm.Command) *fsm.Exit {
	switch c := command.(type) {
	case *fsm.RegisterNode:
		return &c.Gone
	case *fsm.ReportExit:
		return &c.Exit
	default:
		return nil
	}
}

// proposeExit proposes a command that may report the exit of a node's process.
//
// Writes that the process sent before it exited can still reach a sink, so the state machine accepts the report only after a
// wait. The leader waits here, and records the time in exit. It measures that time from the first report of the exit. A
// report that the state machine would reject must therefore not start the wait, or a later, valid one would not wait long
// enough.
func (s *Server) proposeExit(
	ctx context.Context, h *weirv1.RequestHeader, command fsm.Command, exit *fsm.Exit,
) (fsm.Verdict, error) {
	if exit == nil || exit.Incarnation == 0 || !s.wouldAccept(command, exit) {
		return s.host.Propose(ctx, h, command)
	}
	waited, err := s.leader.AwaitEffects(ctx, exit.Incarnation)
	if err != nil {
		return fsm.Verdict{}, &apierror.Error{
			Kind: apierror.NotReady, Err: err,
			Text: fmt.Sprintf("incarnation %s has exited, but its in-flight writes may still take effect; retry", exit.Incarnation),
		}
	}
	exit.WaitedMS = uint32(min(waited.Milliseconds(), math.MaxUint32))
	return s.host.Propose(ctx, h, command)
}

// wouldAccept reports whether the state machine would accept the command once the wait is complete.
func (s *Server) wouldAccept(command fsm.Command, exit *fsm.Exit) bool {
	view, _, ok := s.replica.Local()
	if !ok {
		return false
	}
	exit.WaitedMS = math.MaxUint32
	v := s.host.DryRun(view, fsm.Proposal{Command: command})
	exit.WaitedMS = 0
	return v.OK()
}
