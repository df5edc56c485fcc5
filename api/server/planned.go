package server

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/identity"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/position"
)

// maxPlans bounds the attempts to commit a request before the changefeed passes its start position, or other changefeeds
// outdate its check.
const maxPlans = 8

// mutatePlanned is mutate for a request that an agent has to plan first.
func (s *Server) mutatePlanned(ctx context.Context, req mutation) (fsm.Verdict, error) {
	return s.runJob(ctx, req, func(ctx context.Context, view *fsm.View, commit func(fsm.Command) error) (err error) {
		for range maxPlans {
			view, err = s.viewToPlan(ctx, view, req)
			if err != nil {
				return err
			}
			err = s.planAndCommit(ctx, view, req, commit)
			e, rejected := errors.AsType[*RejectedError](err)
			switch {
			case errors.Is(err, errOutdated):
				view = nil
			case !rejected || !overtaken(req, e.Verdict):
				return err
			}
		}
		return err
	})
}

// viewToPlan returns the given view, or the current one if that is nil. A new sink is compared with the dispatchers' final
// positions, so for it the function waits briefly until a changefeed that was just paused has stopped.
func (s *Server) viewToPlan(ctx context.Context, view *fsm.View, req mutation) (_ *fsm.View, err error) {
	update, _ := req.(*weirv1.UpdateChangefeedRequest)
	for waited := time.Duration(0); ; waited += pollPeriod {
		if view == nil {
			view, err = s.replica.Read(ctx)
			if err != nil {
				return nil, err
			}
		}
		if update.GetSink() == "" || waited >= stopWait || s.tryUpdate(view, update.GetName()).Reason != fsm.ChangefeedStopping {
			return view, nil
		}
		if err := s.sleep(ctx, pollPeriod); err != nil {
			return nil, err
		}
		view = nil
	}
}

// tryUpdate returns the verdict that any update of the changefeed would get.
func (s *Server) tryUpdate(view *fsm.View, name string) fsm.Verdict {
	v := s.dryRun(view, s.stampedAt(view, s.proposal(nil, "", &fsm.UpdateChangefeed{Name: name})))
	v.Index = view.Meta().Index
	return v
}

// overtaken reports whether a verdict rejects a start position that an agent chose, not the caller.
func overtaken(req mutation, v fsm.Verdict) bool {
	add, ok := req.(*weirv1.AddTablesRequest)
	return ok && v.Reason == fsm.StartTooOld && position.IsZero(add.GetStart())
}

func (s *Server) planAndCommit(ctx context.Context, view *fsm.View, req mutation, commit func(fsm.Command) error) error {
	p, err := s.plan(ctx, view, req)
	if add, ok := p.command.(*fsm.AddTables); ok && err == nil {
		err = s.prepareTables(ctx, view, req, p.resolved, add)
	}
	if err != nil {
		return err
	}
	commitWithWarnings := func(command fsm.Command) error {
		s.storeWarnings(ctx, req, p.checked.Warnings)
		return commit(command)
	}
	if r, ok := req.(*weirv1.CreateChangefeedRequest); ok && planning.Needed(r) && planning.NeedsSlot(r) {
		resolved, _ := p.resolved.(*weirv1.CreateChangefeedRequest)
		create, _ := p.command.(*fsm.CreateChangefeed)
		return s.createWithSlot(ctx, r, p.checked.Task, planning.SlotTask(view.Meta().Cluster, r, resolved), *create, commitWithWarnings)
	}
	before, _ := targetOf(view, req)
	return s.ifStillChecked(ctx, before.Changefeed, p.checked.Task, func() error {
		now, err := s.leaderView()
		if err != nil {
			return err
		}
		if after, err := targetOf(now, req); err == nil && (after.Source != before.Source || after.Sink != before.Sink) {
			return &Error{Kind: NotReady, Text: "the changefeed's source or sink changed while the request was planned; send it again"}
		}
		return commitWithWarnings(p.command)
	})
}

// plannedRequest is a request that needs no more planning, with its command.
type plannedRequest struct {
	resolved mutation
	command  fsm.Command
	checked  planning.Checked
}

// plan resolves and checks a request, and changes nothing.
func (s *Server) plan(ctx context.Context, view *fsm.View, req mutation) (p plannedRequest, err error) {
	p.resolved = req
	if _, split := req.(*weirv1.AdmitOperatorRequest); !split { // a URI with a password must not reach an agent
		p.command, err = commandOf(view, req)
		if err != nil {
			return p, err
		}
	}
	target, err := s.targetToCheck(view, req)
	if err != nil {
		return p, err
	}
	if !planning.Needed(req) {
		p.checked.Task = planning.UnvalidatedTask(req, target)
		if p.checked.Task != nil {
			p.checked.Warnings, err = s.checkUnvalidated(ctx, p.checked.Task)
		}
		return p, err
	}
	p.resolved = proto.CloneOf(req)
	p.checked, err = planning.Resolve(ctx, s.runTask, p.resolved, target)
	if err != nil {
		return p, err
	}
	if size := proto.Size(p.resolved); size > s.limits.Command {
		return p, &Error{Kind: TooLarge, Have: uint64(size), Want: uint64(s.limits.Command)}
	}
	p.command, err = commandOf(view, p.resolved)
	return p, err
}

// targetToCheck is targetOf with what a preflight check needs.
func (s *Server) targetToCheck(view *fsm.View, req mutation) (planning.Target, error) {
	target, err := targetOf(view, req)
	if err != nil {
		return target, err
	}
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest, *weirv1.AddTablesRequest:
		target.Preflight = s.preflightOf(view, target.Changefeed)
	case *weirv1.UpdateChangefeedRequest:
		target.Preflight = s.preflightOf(view, target.Changefeed)
		if r.GetSink() == "" {
			break
		}
		if v := s.tryUpdate(view, r.GetName()); !v.OK() { // the positions of running dispatchers mean nothing
			return target, &RejectedError{Verdict: v}
		}
		feed, _ := view.Changefeed(r.GetName())
		target.Preflight.Run, target.Preflight.Written = feed.Run, writtenSpans(view, feed)
	}
	return target, nil
}

// dryRunPlanned plans a request and tries its command. It creates no slot.
func (s *Server) dryRunPlanned(ctx context.Context, view *fsm.View, req mutation) (fsm.Verdict, error) {
	if caller, ok := ctx.Value(callerKey{}).(identity.Identity); ok { // a reader may not make agents open a source
		if err := s.checkRole(caller, weirv1.Sources_PlanTables_FullMethodName); err != nil {
			return fsm.Verdict{}, err
		}
	}
	if v, done := s.immediateVerdict(view, req); done {
		return v, nil
	}
	p, err := s.plan(ctx, view, req)
	command := p.command
	if record := recordOf(err); record != nil {
		command, err = record, nil
	}
	if err != nil {
		return fsm.Verdict{}, err
	}
	return s.dryRun(view, s.stampedAt(view, s.jobProposal(req, command))), nil
}

func targetOf(view *fsm.View, req mutation) (planning.Target, error) {
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		feed, _ := view.Changefeed(r.GetName())
		if feed.Run == 0 || feed.Status == fsm.ChangefeedIsRemoving { // the name may soon be free
			feed = fsm.Changefeed{Name: r.GetName()}
		}
		return targetOfFeed(view, feed), nil
	case *weirv1.ResumeChangefeedRequest:
		return targetNamed(view, r.GetName())
	case *weirv1.UpdateChangefeedRequest:
		return targetNamed(view, r.GetName())
	case *weirv1.AddTablesRequest:
		return targetNamed(view, r.GetChangefeed())
	case *weirv1.AdmitOperatorRequest:
		row, ok := view.Dispatcher(fsm.DispatcherID(r.GetOperator().GetDispatcher()))
		if !ok {
			return planning.Target{}, unknownDispatcher(view, r.GetOperator().GetDispatcher())
		}
		t, _ := view.Table(row.Table)
		feed, _ := view.ChangefeedByID(t.Changefeed)
		target := targetOfFeed(view, feed)
		target.Tables = []*weirv1.TableRef{{Schema: t.Schema, Name: t.Name}}
		return target, nil
	default:
		return planning.Target{}, nil
	}
}

func targetNamed(view *fsm.View, name string) (planning.Target, error) {
	feed, err := feedNamed(view, name)
	return targetOfFeed(view, feed), err
}

func targetOfFeed(view *fsm.View, feed fsm.Changefeed) planning.Target {
	target := planning.Target{Cluster: view.Meta().Cluster, Changefeed: feed.Name, Exists: feed.ID != 0, Source: feed.Source, Sink: feed.Sink}
	for _, t := range tablesOf(view, feed) {
		target.Tables = append(target.Tables, &weirv1.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
	}
	return target
}

func tablesOf(view *fsm.View, feed fsm.Changefeed) (tables []*weirv1.TableSpec) {
	for t := range view.Tables(feed.ID) {
		if !t.Trigger && !t.Dropping {
			tables = append(tables, &weirv1.TableSpec{Schema: t.Schema, Name: t.Name})
		}
	}
	return tables
}
