package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/planning"
)

// keepWarnings is how long a retry of a request still gets its warnings.
const keepWarnings = time.Minute

// errOutdated asks for a request to be planned again.
var errOutdated = &Error{Kind: NotReady, Text: "other changefeeds changed while the request was checked; send it again"}

// CheckChangefeed implements weir.v1.
func (s *Server) CheckChangefeed(ctx context.Context, req *weirv1.CheckChangefeedRequest) (*weirv1.CheckChangefeedResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	var problems []*weirv1.Problem
	switch {
	case req.GetCreate() != nil:
		problems, err = s.checkNew(ctx, view, req.GetCreate())
	case req.GetName() != "":
		problems, err = s.checkExisting(ctx, view, req.GetName())
	default:
		err = malformed("name", "or create must be set")
	}
	if err != nil {
		return nil, err
	}
	return &weirv1.CheckChangefeedResponse{Header: header, Problems: problems}, nil
}

func (s *Server) checkExisting(ctx context.Context, view *fsm.View, name string) ([]*weirv1.Problem, error) {
	feed, err := feedNamed(view, name)
	if err != nil {
		return nil, err
	}
	target := targetOfFeed(view, feed)
	target.Preflight = s.preflightOf(view, name)
	_, problems, err := s.runCheck(ctx, planning.CheckTask(nil, target))
	return problems, err
}

// checkNew adds the state machine's verdict to the problems that an agent finds.
func (s *Server) checkNew(ctx context.Context, view *fsm.View, req *weirv1.CreateChangefeedRequest) ([]*weirv1.Problem, error) {
	req = proto.CloneOf(req)
	req.Name = cmp.Or(req.GetName(), planning.Unnamed)
	if _, err := createChangefeed(view, req); err != nil {
		return nil, err
	}
	target := planning.Target{Cluster: view.Meta().Cluster, Changefeed: req.GetName(), Preflight: s.preflightOf(view, req.GetName())}
	result, problems, err := s.runCheck(ctx, planning.CheckTask(req, target))
	if err != nil {
		return nil, err
	}
	req.Tables = result.GetTables()
	command, err := createChangefeed(view, req)
	if err != nil {
		return nil, err
	}
	if v := s.dryRun(view, s.stampedAt(view, s.proposal(nil, "", command))); !v.OK() {
		problems = slices.Insert(problems, 0, planning.VerdictProblem(v.Code(), v.Sentence()))
	}
	return problems, nil
}

// runCheck returns the errors that a task found as problems, like its warnings. The result is then nil.
func (s *Server) runCheck(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, []*weirv1.Problem, error) {
	result, err := s.runTask(ctx, task)
	if e, ok := errors.AsType[*taskError](err); ok && len(e.failure.GetProblems()) > 0 {
		return nil, e.failure.GetProblems(), nil
	}
	return result, result.GetWarnings(), err
}

// checkUnvalidated runs the task of [planning.UnvalidatedTask]. Only a definite finding rejects the request.
func (s *Server) checkUnvalidated(ctx context.Context, task *weirv1.Task) ([]*weirv1.Problem, error) {
	result, err := s.runTask(ctx, task)
	if e, ok := errors.AsType[*taskError](err); ok && len(e.failure.GetProblems()) == 0 {
		return nil, nil
	}
	return result.GetWarnings(), err
}

// preflightOf returns what a check of the named changefeed, which need not exist, has to know of the state.
func (s *Server) preflightOf(view *fsm.View, name string) *weirv1.Preflight {
	feed, _ := view.Changefeed(name)
	facts := &weirv1.Preflight{Agents: s.countAgents(view), Dispatchers: countDispatchers(view, feed), Others: otherChangefeeds(view, name)}
	facts.Packs, facts.PackedAgents = !view.Meta().Policy.Scheduling.SpreadChangefeeds, packedAgents(view, feed)
	if view.RequireLevel(fsm.Level4).OK() {
		facts.Patterns = cmp.Or(planning.EncodeScope(feed.Scope), &weirv1.TablePatterns{})
	}
	return facts
}

// countAgents leaves out embedded workers, which run no tasks. A new leader does not know them yet, and counts every node.
func (s *Server) countAgents(view *fsm.View) uint32 {
	var live, agents uint32
	for n := range view.Nodes() {
		if n.Status != fsm.NodeStatusLive {
			continue
		}
		live++
		if s.tasks.hasPolled(n.Incarnation) {
			agents++
		}
	}
	return cmp.Or(agents, live)
}

func countDispatchers(view *fsm.View, feed fsm.Changefeed) (n uint32) {
	for t := range view.Tables(feed.ID) {
		if t.Trigger || t.Dropping {
			continue
		}
		for range view.DispatchersOfTable(t.ID) {
			n++
		}
	}
	return n
}

// packedAgents returns on how many agents a changefeed runs or may soon run although the scheduler packs it: the spans of split tables
// avoid each other, and so do all dispatchers under a rule to spread them.
func packedAgents(view *fsm.View, feed fsm.Changefeed) uint32 {
	if feed.Placement.SpreadBy != "" {
		return countDispatchers(view, feed) + 1
	}
	var running, spans uint32
	for range view.RunningIncarnations(feed.ID) {
		running++
	}
	for t := range view.Tables(feed.ID) {
		for row := range view.DispatchersOfTable(t.ID) {
			if !t.Dropping && row.Span != fsm.WholeTable() {
				spans++
			}
		}
	}
	return max(running, spans)
}

func otherChangefeeds(view *fsm.View, except string) (others []*weirv1.OtherChangefeed) {
	for feed := range view.Changefeeds() {
		if feed.Name == except || !fsm.HasSlot(feed.Source) || feed.Status == fsm.ChangefeedIsRemoving {
			continue
		}
		other := &weirv1.OtherChangefeed{
			Name: feed.Name, Source: feed.Source, Sink: feed.Sink, Slot: slotname.Of(view.Meta().Cluster, feed.Name),
			Dispatchers: countDispatchers(view, feed), Creating: feed.Status == fsm.ChangefeedIsCreating,
			Patterns: planning.EncodeScope(feed.Scope), PackedAgents: packedAgents(view, feed),
		}
		if planning.CanLoop(feed.Source, feed.Sink) {
			other.Tables = targetOfFeed(view, feed).Tables
		}
		others = append(others, other)
	}
	return others
}

// writtenSpans lists the dispatchers whose positions a new sink must be checked against. One that is still where the changefeed
// started needs nothing from the old sink, unless a barrier has been written there; but if it starts with a copy, the new
// sink's table must be empty.
func writtenSpans(view *fsm.View, feed fsm.Changefeed) (spans []*weirv1.WrittenSpan) {
	for t := range view.Tables(feed.ID) {
		for row := range view.DispatchersOfTable(t.ID) {
			copies := row.Position.Stage == fsm.StageNone && fsm.HasSlot(feed.Source)
			if t.Dropping || (row.Position == feed.Start && feed.Granted == fsm.Position{} && !copies) {
				continue
			}
			span := &weirv1.WrittenSpan{
				Span: &weirv1.Span{Start: []byte(row.Span.Start), End: []byte(row.Span.End)}, Position: nodewire.FromPosition(row.Position),
			}
			if !t.Trigger {
				span.Table = &weirv1.TableRef{Schema: t.Schema, Name: t.Name}
			}
			spans = append(spans, span)
		}
	}
	return spans
}

// ifStillChecked runs propose unless other changefeeds have outdated the task's check, which may be nil. Such requests take
// turns, so that two cannot close a cycle, or take a server's last slots, by each being checked without the other.
func (s *Server) ifStillChecked(ctx context.Context, name string, checked *weirv1.Task, propose func() error) error {
	if checked.GetPreflight() == nil || !fsm.HasSlot(checked.GetSource()) {
		return propose()
	}
	select {
	case s.checkedTurn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-s.checkedTurn }()
	view, err := s.replica.Read(ctx)
	if err != nil {
		return err
	}
	if planning.Outdated(checked, otherChangefeeds(view, name)) {
		return errOutdated
	}
	return propose()
}

// storeWarnings keeps a request's warnings for its response, because a verdict has no room for them. The call that started the
// job may have timed out, so they also stay for a retry.
func (s *Server) storeWarnings(ctx context.Context, req mutation, warnings []*weirv1.Problem) {
	if len(warnings) == 0 {
		return
	}
	id := req.GetHeader().GetRequestId()
	s.warnings.Store(id, warnings)
	s.detach(ctx, func(ctx context.Context) {
		_ = s.sleep(ctx, keepWarnings) // it ends early when the server stops
		s.warnings.Delete(id)
	})
}

func (s *Server) warningsOf(req mutation) []*weirv1.Problem {
	stored, _ := s.warnings.Load(req.GetHeader().GetRequestId())
	warnings, _ := stored.([]*weirv1.Problem)
	return warnings
}
