package server

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/identity"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/position"
)

// maxPlans bounds the attempts to commit a start position before the changefeed passes it.
const maxPlans = 8

// mutatePlanned is mutate for a request that an agent has to plan first.
func (s *Server) mutatePlanned(ctx context.Context, req mutation) (fsm.Verdict, error) {
	return s.runJob(ctx, req, func(ctx context.Context, view *fsm.View, commit func(fsm.Command) error) (err error) {
		for range maxPlans {
			err = s.planAndCommit(ctx, view, req, commit)
			if e, ok := errors.AsType[*RejectedError](err); !ok || !overtaken(req, e.Verdict) {
				break
			}
		}
		return err
	})
}

// overtaken reports whether a verdict rejects a start position that an agent chose, not the caller.
func overtaken(req mutation, v fsm.Verdict) bool {
	add, ok := req.(*weirv1.AddTablesRequest)
	return ok && v.Reason == fsm.StartTooOld && position.IsZero(add.GetStart())
}

func (s *Server) planAndCommit(ctx context.Context, view *fsm.View, req mutation, commit func(fsm.Command) error) error {
	resolved, command, err := s.plan(ctx, view, req)
	if add, ok := command.(*fsm.AddTables); ok && err == nil {
		err = s.prepareTables(ctx, view, req, resolved, add)
	}
	if err != nil {
		return err
	}
	create, _ := command.(*fsm.CreateChangefeed)
	if r, ok := req.(*weirv1.CreateChangefeedRequest); ok && planning.NeedsSlot(r) {
		planned, _ := resolved.(*weirv1.CreateChangefeedRequest)
		return s.createWithSlot(ctx, r, planning.SlotTask(view.Meta().Cluster, r, planned), *create, commit)
	}
	now, err := s.leaderView()
	if err != nil {
		return err
	}
	before, _ := targetOf(view, req)
	if after, err := targetOf(now, req); err == nil && (after.Source != before.Source || after.Sink != before.Sink) {
		return &Error{Kind: NotReady, Text: "the changefeed's source or sink changed while the request was planned; send it again"}
	}
	return commit(command)
}

// plan returns the resolved request and its command, and changes nothing.
func (s *Server) plan(ctx context.Context, view *fsm.View, req mutation) (resolved mutation, command fsm.Command, err error) {
	if _, split := req.(*weirv1.AdmitOperatorRequest); !split { // a URI with a password must not reach an agent
		if command, err = commandOf(view, req); err != nil || !planning.Needed(req) {
			return req, command, err
		}
	}
	target, err := targetOf(view, req)
	if err != nil {
		return nil, nil, err
	}
	resolved = proto.CloneOf(req)
	if err := planning.Resolve(ctx, s.runTask, resolved, target); err != nil {
		return nil, nil, err
	}
	if size := proto.Size(resolved); size > s.limits.Command {
		return nil, nil, &Error{Kind: TooLarge, Have: uint64(size), Want: uint64(s.limits.Command)}
	}
	command, err = commandOf(view, resolved)
	return resolved, command, err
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
	_, command, err := s.plan(ctx, view, req)
	if record := recordOf(err); record != nil {
		command, err = record, nil
	}
	if err != nil {
		return fsm.Verdict{}, err
	}
	return s.dryRun(view, s.stampedAt(view, s.jobProposal(req, command))), nil
}

func targetOf(view *fsm.View, req mutation) (planning.Target, error) {
	var feed fsm.Changefeed
	var tables []*weirv1.TableRef
	var err error
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		if feed, _ = view.Changefeed(r.GetName()); feed.Run == 0 || feed.Status == fsm.ChangefeedIsRemoving { // the name may soon be free
			feed = fsm.Changefeed{Name: r.GetName()}
		}
	case *weirv1.ResumeChangefeedRequest:
		feed, err = feedNamed(view, r.GetName())
	case *weirv1.AddTablesRequest:
		feed, err = feedNamed(view, r.GetChangefeed())
		for _, t := range tablesOf(view, feed) {
			tables = append(tables, &weirv1.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
		}
	case *weirv1.AdmitOperatorRequest:
		row, ok := view.Dispatcher(fsm.DispatcherID(r.GetOperator().GetDispatcher()))
		if !ok {
			err = unknownDispatcher(view, r.GetOperator().GetDispatcher())
		}
		t, _ := view.Table(row.Table)
		feed, _ = view.ChangefeedByID(t.Changefeed)
		tables = []*weirv1.TableRef{{Schema: t.Schema, Name: t.Name}}
	}
	return planning.Target{
		Cluster: view.Meta().Cluster, Changefeed: feed.Name, Exists: feed.ID != 0, Source: feed.Source, Sink: feed.Sink, Tables: tables,
	}, err
}

func tablesOf(view *fsm.View, feed fsm.Changefeed) (tables []*weirv1.TableSpec) {
	for t := range view.Tables(feed.ID) {
		if !t.Trigger && !t.Dropping {
			tables = append(tables, &weirv1.TableSpec{Schema: t.Schema, Name: t.Name})
		}
	}
	return tables
}
