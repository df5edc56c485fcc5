package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// Forward records this server's addresses and feature level through the leader, which may be this server. It accepts only
// AnnounceServer and JoinServer, which are idempotent, so the caller can retry until one succeeds. A nil error implies an
// accepted verdict.
func (s *Server) Forward(ctx context.Context, p fsm.Proposal) (fsm.Verdict, error) {
	view, err := s.host.LocalView()
	if err != nil {
		return fsm.Verdict{}, err
	}
	// An identical announcement may have been applied earlier and overwritten since. The request id includes the log index,
	// so that this one is not taken for a retry of that one.
	header := &weirv1.RequestHeader{
		RequestId:     fmt.Sprintf("announce-%016x-%d", hashStrings(fmt.Sprint(p.Command)), view.Meta().Index),
		RequestTimeMs: view.RequestTimeMS(), By: p.By,
	}
	switch c := p.Command.(type) {
	case *fsm.AnnounceServer:
		return announce(ctx, s, weirv1.Cluster_AnnounceServer_FullMethodName, s.AnnounceServer, &weirv1.AnnounceServerRequest{
			Header: header, Server: string(c.Server), Address: c.Address, HighestLevel: c.HighestLevel,
		})
	case *fsm.JoinServer:
		return announce(ctx, s, weirv1.Members_Join_FullMethodName, s.Join, &weirv1.JoinRequest{
			Header: header, Server: string(c.Server), Address: c.Address, RaftAddress: c.RaftAddress, Directory: c.Directory,
			HighestLevel: c.HighestLevel, Member: c.Member, Cluster: view.Meta().Cluster,
		})
	default:
		return fsm.Verdict{}, errors.New("only the announcement of a server is forwarded, not " + p.Command.Kind().String())
	}
}

func announce[Q interface{ GetServer() string }, R interface{ GetHeader() *weirv1.ResponseHeader }](
	ctx context.Context, s *Server, method string, handle func(context.Context, Q) (R, error), req Q,
) (fsm.Verdict, error) {
	out, err := s.route(ctx, req, method, func(ctx context.Context, _ any) (any, error) { return handle(ctx, req) })
	if err != nil {
		return fsm.Verdict{}, err
	}
	resp, ok := out.(R)
	if !ok {
		return fsm.Verdict{}, fmt.Errorf("announce: the response is a %T", out)
	}
	h := resp.GetHeader()
	return fsm.Verdict{
		Reason: fsm.Accepted, Facts: fsm.Facts{Server: fsm.ServerID(req.GetServer())}, Index: h.GetIndex(), Replayed: h.GetReplayed(),
	}, nil
}
