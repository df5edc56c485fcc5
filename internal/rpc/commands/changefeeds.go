package commands

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// ChangefeedNamed returns a changefeed, or an UNKNOWN_CHANGEFEED rejection.
func ChangefeedNamed(view *fsm.View, name string) (fsm.Changefeed, error) {
	feed, ok := view.Changefeed(name)
	if !ok {
		return feed, apierror.RejectedAt(fsm.UnknownChangefeed, fsm.Facts{Changefeed: name}, view.Meta().Index)
	}
	return feed, nil
}

func createChangefeed(req *weirv1.CreateChangefeedRequest) (fsm.Command, error) {
	start, err := nodewire.ToPosition(req.GetStart())
	if err != nil {
		return nil, apierror.Malformed("start", err.Error())
	}
	if weirv1.NewTables_name[int32(req.GetNewTables())] == "" {
		return nil, apierror.Malformed("new_tables", "has an unknown value")
	}
	if field, problem := CreationOf(req).CheckScope(); field != "" {
		return nil, apierror.Malformed(field, problem)
	}
	rules, err := placementRules("placement", req.GetPlacement())
	if err != nil {
		return nil, err
	}
	fenced := req.GetSinkFenced() || (req.GetSinkMaxWriteMs() == 0 && feeduri.BuiltInSink(req.GetSink()))
	return &fsm.CreateChangefeed{
		Name: req.GetName(), Source: req.GetSource(), Sink: req.GetSink(), SinkFenced: fenced,
		SinkMaxWriteMS: req.GetSinkMaxWriteMs(), Start: start, Tables: nodewire.ToTableSpecs(req.GetTables()),
		SyncPointEvery: req.GetSyncPointEvery(), Scope: nodewire.ToScope(req.GetPatterns()), Placement: rules,
	}, nil
}

// CreationOf returns the settings of a new changefeed that decide its source URI and its replication slot.
func CreationOf(req *weirv1.CreateChangefeedRequest) *feeduri.Creation {
	newTables := map[weirv1.NewTables]string{weirv1.NewTables_NEW_TABLES_ADD: "add", weirv1.NewTables_NEW_TABLES_IGNORE: "ignore"}
	return &feeduri.Creation{
		Source: req.GetSource(), NewTables: newTables[req.GetNewTables()], Exclude: req.GetExclude(),
		HasStart: !nodewire.IsZeroPosition(req.GetStart()), ReplacesRows: req.GetExistingRows() == weirv1.ExistingRows_EXISTING_ROWS_REPLACE,
	}
}

func updateChangefeed(view *fsm.View, req *weirv1.UpdateChangefeedRequest) (fsm.Command, error) {
	feed, _ := view.Changefeed(req.GetName())
	if feeduri.LosesScope(feed.Source, req.GetSource()) {
		return nil, apierror.Malformed("source", "is not PostgreSQL, so the changefeed would lose its options exclude and new_tables").
			Next("if that is intended, first remove them: update the current URI with ?exclude=&new_tables=")
	}
	update := fsm.UpdateChangefeed{
		Name: req.GetName(), Source: feeduri.Updated(feed.Source, req.GetSource()), HasSyncPoints: req.SyncPointEvery != nil,
		SyncPointEvery: req.GetSyncPointEvery(),
	}
	if req.GetSink() == "" {
		return &update, nil
	}
	if !feeduri.BuiltInSink(req.GetSink()) {
		return nil, apierror.Malformed("sink",
			"must be a sqlite, postgres or mysql URI, because no other sink can be compared with the current one")
	}
	return &fsm.ReplaceSink{Update: update, Sink: feeduri.Updated(feed.Sink, req.GetSink()), StatusAt: feed.StatusAt}, nil
}

func resumeChangefeed(view *fsm.View, req *weirv1.ResumeChangefeedRequest) (fsm.Command, error) {
	if req.GetRecopy() {
		return Recopy(view, req)
	}
	from, err := nodewire.ToPosition(req.GetFrom())
	if err != nil {
		return nil, apierror.Malformed("from", err.Error())
	}
	resume := &fsm.ResumeChangefeed{Name: req.GetName(), HasFrom: req.GetFrom() != nil, From: from, Force: req.GetForce()}
	if _, repeated := view.Request(fsm.RequestID(req.GetHeader().GetRequestId())); repeated { // a retry gets its cached verdict
		return resume, nil
	}
	return resume, checkNotBeyondWAL(view, resume)
}

func removeChangefeed(req *weirv1.RemoveChangefeedRequest) (fsm.Command, error) {
	switch {
	case req.GetKeepSlot():
		return &fsm.AbandonChangefeed{Name: req.GetName(), ID: fsm.ChangefeedID(req.GetExpectId())}, nil
	case req.GetExpectId() == 0:
		return &fsm.RemoveChangefeed{Name: req.GetName()}, nil
	default:
		return nil, apierror.Malformed("expect_id", "needs keep_slot")
	}
}

func scheduleVerification(view *fsm.View, req *weirv1.ScheduleVerificationRequest) (fsm.Command, error) {
	if feed, exists := view.Changefeed(req.GetName()); exists && req.GetEveryMs() != 0 {
		if err := CheckVerifiable(feed); err != nil {
			return nil, err
		}
	}
	return &fsm.ScheduleVerification{Name: req.GetName(), EveryMS: req.GetEveryMs()}, nil
}

// CheckVerifiable rejects a changefeed whose sink cannot be compared with its source.
func CheckVerifiable(feed fsm.Changefeed) error {
	if !feeduri.BuiltInSink(feed.Sink) {
		return apierror.TaskFailure(taskreason.NotComparable, "changefeed %s has a custom sink, which the agents cannot read", feed.Name)
	}
	return CheckQueryable(feed)
}

// CheckQueryable rejects a changefeed whose source is not a database that an agent can query.
func CheckQueryable(feed fsm.Changefeed) error {
	if fsm.HasSlot(feed.Source) {
		return nil
	}
	return apierror.TaskFailure(taskreason.NotComparable, "changefeed %s does not read a PostgreSQL database, so its source cannot be queried", feed.Name).
		Next("watch its watermark instead")
}

func addTables(req *weirv1.AddTablesRequest) (fsm.Command, error) {
	start, err := nodewire.ToPosition(req.GetStart())
	if err != nil {
		return nil, apierror.Malformed("start", err.Error())
	}
	return &fsm.AddTables{
		Changefeed: req.GetChangefeed(), Start: start, Tables: nodewire.ToTableSpecs(req.GetTables()),
		Scope: nodewire.ToScope(req.GetPatterns()),
	}, nil
}

func dropTables(req *weirv1.DropTablesRequest) fsm.Command {
	command := &fsm.DropTables{Changefeed: req.GetChangefeed()}
	for _, t := range req.GetTables() {
		command.Tables = append(command.Tables, fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
	}
	return command
}
