package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/internal/reach"
	"github.com/weir-project/weir/api/internal/workertext"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/role"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/nodewire"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Register implements weir.v1.
func (s *Server) Register(ctx context.Context, req *weirv1.RegisterRequest) (*weirv1.RegisterResponse, error) {
	view, err := s.host.LocalView()
	if err != nil {
		return nil, err
	}
	command, err := commands.Of(view, req)
	if err != nil {
		return nil, err
	}
	if err := checkCluster(view, req.GetCluster()); err != nil {
		return nil, err
	}
	if have, want := view.Meta().Generation, fsm.Generation(req.GetHighestGeneration()); want > have {
		return nil, &apierror.Error{
			Kind: apierror.GenerationTooOld, Have: uint64(have), Want: uint64(want),
			Text:     fmt.Sprintf("node %s has seen generation %d, but this cluster is at the older generation %d", req.GetNode(), want, have),
			NextStep: "check the addresses, or recover the newer data",
		}
	}
	v, err := s.proposeExit(ctx, req.GetHeader(), command, exitOf(command))
	if err != nil {
		s.leader.NoteApplicant(req.GetGroup())
		return nil, err
	}
	if now, _, ok := s.replica.Local(); ok { // the earlier view may predate the cluster id
		view = now
	}
	node, _ := view.NodeOf(v.Facts.Incarnation)
	return &weirv1.RegisterResponse{
		Header: s.verdictHeader(v), Cluster: view.Meta().Cluster, Incarnation: uint64(v.Facts.Incarnation),
		LeaseMs: v.Facts.LeaseMS, TickMs: uint32(s.config.Tick.Milliseconds()),
		HeartbeatMs: uint32(s.config.Heartbeat.Milliseconds()), Group: req.GetGroup(), FailsafeMs: node.FailsafeMS,
		Barriers: node.Barriers != 0, Checkpoints: node.Checkpoints != 0,
	}, nil
}

// checkCluster rejects a node of another cluster. An empty cluster id matches any cluster.
func checkCluster(view *fsm.View, cluster string) error {
	if have := view.Meta().Cluster; cluster != "" && have != "" && cluster != have {
		return &apierror.Error{
			Kind:     apierror.WrongCluster,
			Text:     fmt.Sprintf("the node belongs to cluster %s and these servers are cluster %s", cluster, have),
			NextStep: "check the addresses",
		}
	}
	return nil
}

// Goodbye implements weir.v1.
func (s *Server) Goodbye(ctx context.Context, req *weirv1.GoodbyeRequest) (*weirv1.GoodbyeResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.GoodbyeResponse{Header: s.verdictHeader(v)}, nil
}

// sessionHandle lets the server cancel a running session.
type sessionHandle struct {
	term   uint64
	cancel context.CancelCauseFunc
	// hedge is the session's outcome.MetaHedge, once it is accepted. Server.mu guards it.
	hedge  string
	detour atomic.Pointer[detour]
}

// hedgeOf returns the id that a node's concurrent attempts to open one session share, or "" if the node sends none.
func hedgeOf(ctx context.Context) string {
	if ids := metadata.ValueFromIncomingContext(ctx, outcome.MetaHedge); len(ids) > 0 {
		return ids[0]
	}
	return ""
}

// claimHedge marks a session with its hedge id, unless a running session already has that id. A node tries several addresses
// at once, and all of them may lead to this leader. The node keeps the first attempt that succeeds, so a later attempt must
// not replace that session.
func (s *Server) claimHedge(handle *sessionHandle, hedge string) bool {
	if hedge == "" {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hedges[hedge] {
		return false
	}
	handle.hedge, s.hedges[hedge] = hedge, true
	return true
}

func (s *Server) addSession(handle *sessionHandle) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessions[handle] = struct{}{}
	s.terms[handle.term]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.sessions, handle)
		delete(s.hedges, handle.hedge)
		s.terms[handle.term]--
		if s.terms[handle.term] == 0 {
			delete(s.terms, handle.term)
		}
	}
}

// endSessions cancels the sessions whose term satisfies the predicate.
func (s *Server) endSessions(cause error, ends func(term uint64) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(slices.Collect(maps.Keys(s.terms)), ends) {
		return
	}
	for e := range s.sessions {
		if ends(e.term) {
			e.cancel(cause)
		}
	}
}

// Session implements weir.v1. A follower redirects the node, unless the node cannot reach the leader.
func (s *Server) Session(
	stream grpc.BidiStreamingServer[weirv1.SessionRequest, weirv1.SessionResponse],
) error {
	lead := s.host.Leadership()
	if route := s.routeToLeader(); s.mustRelay(stream.Context(), route) {
		return s.relaySession(stream, route)
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	handle := &sessionHandle{term: lead.Term, cancel: cancel}
	defer s.addSession(handle)()

	leader := &leaderStream{stream: stream, server: s}
	hello, err := s.awaitHello(ctx, leader)
	if err != nil {
		return s.toStatus(err, false).Err()
	}
	if rejection := s.sessionRejection(lead, hello); rejection != nil {
		return leader.Send(session.FromLeader{Close: rejection})
	}
	if s.isWorker(&hello) && hasUnsafeLibrary(ctx, &hello) {
		return s.toStatus(unsafeLibraryError(hello.Node), false).Err()
	}
	if !s.claimHedge(handle, hedgeOf(ctx)) {
		return leader.Send(session.FromLeader{Close: &session.Close{
			Reason: outcome.ReasonSessionDuplicate, Text: "the leader has already accepted this session over another connection",
		}})
	}
	if via := metadata.ValueFromIncomingContext(ctx, outcome.MetaDetour); len(via) > 0 && s.inConfiguration(fsm.ServerID(via[0])) {
		handle.detour.Store(&detour{node: hello.Node, via: via[0], sinceMS: s.config.Wall()})
	}
	leader.sender = workertext.Sender{Node: hello.Node, IsWorker: s.isWorker(&hello)}
	s.coordinator.Tasks().Declare(&hello)
	if err := stream.SendHeader(metadata.Pairs(outcome.MetaSession, outcome.MetaSessionAccepted)); err != nil {
		return err
	}
	return s.serve(ctx, leader, hello)
}

// serve runs the session. Once the term has ended or the server shuts down, it returns within sessionGrace, even if the
// session is blocked in Send or Recv. gRPC unblocks those calls only when the handler returns, so waiting for them would
// never end.
func (s *Server) serve(ctx context.Context, stream *leaderStream, hello session.Hello) error {
	done := make(chan error, 1)
	go func() { done <- s.leader.Serve(ctx, stream, hello) }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		timer := s.config.Timers.NewTimer(sessionGrace)
		defer timer.Stop()
		select {
		case err = <-done:
		case <-timer.C():
			err = &apierror.Error{Kind: apierror.NoLeader, Text: "the session's leader term has ended"}
		}
	}
	if err == nil || errors.Is(err, io.EOF) {
		return nil
	}
	s.config.Logger.Debug("session ended", "node", string(hello.Node), "incarnation", hello.Incarnation.String(), "error", err)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return status.Error(codes.Unavailable, "the session was canceled")
	}
	return s.toStatus(err, false).Err()
}

// sessionGrace is how long a canceled session has to send its Close.
const sessionGrace = 500 * time.Millisecond

// awaitHello waits for the first message, which must be a Hello.
func (s *Server) awaitHello(ctx context.Context, stream *leaderStream) (session.Hello, error) {
	timer := s.config.Timers.NewTimer(s.limits.Hello)
	defer timer.Stop()
	first := make(chan received, 1)
	go func() {
		message, err := stream.Recv()
		first <- received{message, err}
	}()
	select {
	case m := <-first:
		if m.err != nil {
			return session.Hello{}, m.err
		}
		if m.message.Hello == nil {
			return session.Hello{}, apierror.Malformed("message", "must be a Hello at the start of a session")
		}
		return *m.message.Hello, nil
	case <-timer.C():
		return session.Hello{}, &apierror.Error{Kind: apierror.Deadline, Text: "timed out waiting for the session's Hello"}
	case <-ctx.Done():
		return session.Hello{}, context.Cause(ctx)
	}
}

// sessionRejection returns the Close that rejects the session, or nil if this server can serve it.
func (s *Server) sessionRejection(lead role.Leadership, hello session.Hello) *session.Close {
	if s.host.Stopping() {
		return &session.Close{Reason: "SERVER_STOPPING", Text: "this server is shutting down; try another server"}
	}
	if err := s.checkMinLevel(); err != nil && lead.Leading {
		return &session.Close{Reason: outcome.ReasonLevelTooLow, Text: err.Error()}
	}
	if lead.Leading && !s.leader.AcceptsSessions() {
		return &session.Close{Reason: outcome.ReasonNotLeader, Text: "this server was elected, but cannot renew leases now; try another server"}
	}
	if contact, _ := s.replica.Contact(); !contact && !lead.Leading {
		e := s.host.OutOfContact(lead)
		return &session.Close{Reason: outcome.ReasonNotLeader, Text: e.Error(), Leader: s.host.AddressOf(s.routeToLeader().leader)}
	}
	if !lead.Leading {
		e := s.host.NotLeader(lead)
		return &session.Close{Reason: outcome.ReasonNotLeader, Text: e.Error(), Leader: e.Address}
	}
	view, err := s.host.LocalView()
	if err != nil {
		return &session.Close{Reason: outcome.ReasonNotLeader, Text: err.Error()}
	}
	if err := checkCluster(view, hello.Cluster); err != nil {
		return &session.Close{Reason: outcome.ReasonWrongCluster, Text: err.Error()}
	}
	if isOutdatedAgent(&hello) {
		return &session.Close{
			Reason: outcome.ReasonNodeTooOld,
			Text:   fmt.Sprintf("node %s reads PostgreSQL and declares no version, so it is too old for this server; upgrade it", hello.Node),
		}
	}
	return nil
}

// isOutdatedAgent recognizes an agent of release 0.3.0 or earlier, which sends no version. Beside newer agents, it could empty a replica
// unnoticed or have a table copied forever. That takes the built-in PostgreSQL source, so for any other node the version is optional.
func isOutdatedAgent(hello *session.Hello) bool {
	return hello.Version == "" && hello.Schemes != nil && slices.Contains(hello.Schemes.Sources, "postgres")
}

// leaderStream implements session.LeaderStream over gRPC. Its calls end at the latest when the handler returns.
type leaderStream struct {
	stream grpc.BidiStreamingServer[weirv1.SessionRequest, weirv1.SessionResponse]
	server *Server
	// sender is zero until the session is accepted.
	sender workertext.Sender
}

type received struct {
	message session.FromNode
	err     error
}

// Send implements session.LeaderStream. A canceled session can still send its Close.
func (l *leaderStream) Send(m session.FromLeader) error {
	out, err := nodewire.FromLeader(m)
	if err != nil {
		return fmt.Errorf("send to node: %w", err)
	}
	if ack := out.GetAck(); ack != nil {
		ack.MembersHash = l.server.membersHash.Load()
		l.server.demands.Note(reach.Nodes, clock.Wall())
	}
	if err := l.stream.Context().Err(); err != nil { // the stream must not be used after the handler returns
		return err
	}
	return l.stream.Send(out)
}

// Recv implements session.LeaderStream.
func (l *leaderStream) Recv() (session.FromNode, error) {
	m, err := l.stream.Recv()
	if err != nil {
		return session.FromNode{}, err
	}
	message, err := nodewire.ToNode(m)
	if err != nil {
		return session.FromNode{}, &apierror.Error{Kind: apierror.BadRequest, Field: "message", Text: err.Error()}
	}
	l.server.texts.TakeFromSession(l.sender, message)
	return message, nil
}
