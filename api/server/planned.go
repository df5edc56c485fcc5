package server

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/identity"
	"github.com/weir-project/weir/internal/planning"
)

// mutatePlanned is mutate for a request that an agent has to plan first.
func (s *Server) mutatePlanned(ctx context.Context, req mutation) (fsm.Verdict, error) {
	return s.runJob(ctx, req, func(ctx context.Context, view *fsm.View, commit func(fsm.Command) error) error {
		command, err := s.plan(ctx, view, req)
		if err != nil {
			return err
		}
		create, _ := command.(*fsm.CreateChangefeed)
		if r, ok := req.(*weirv1.CreateChangefeedRequest); ok && planning.NeedsSlot(r) {
			return s.createWithSlot(ctx, r, *create, commit)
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
	})
}

// plan returns the command for a request, and changes nothing.
func (s *Server) plan(ctx context.Context, view *fsm.View, req mutation) (fsm.Command, error) {
	if _, split := req.(*weirv1.AdmitOperatorRequest); !split { // a URI with a password must not reach an agent
		if _, err := commandOf(view, req); err != nil {
			return nil, err
		}
	}
	target, err := targetOf(view, req)
	if err != nil {
		return nil, err
	}
	resolved := proto.CloneOf(req)
	if err := planning.Resolve(ctx, s.runTask, resolved, target); err != nil {
		return nil, err
	}
	if size := proto.Size(resolved); size > s.limits.Command {
		return nil, &Error{Kind: TooLarge, Have: uint64(size), Want: uint64(s.limits.Command)}
	}
	return commandOf(view, resolved)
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
	command, err := s.plan(ctx, view, req)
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
	case *weirv1.ResumeChangefeedRequest:
		feed, err = feedNamed(view, r.GetName())
	case *weirv1.AddTablesRequest:
		feed, err = feedNamed(view, r.GetChangefeed())
		for t := range view.Tables(feed.ID) {
			if !t.Trigger {
				tables = append(tables, &weirv1.TableRef{Schema: t.Schema, Name: t.Name})
			}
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
	return planning.Target{Source: feed.Source, Sink: feed.Sink, Tables: tables}, err
}
