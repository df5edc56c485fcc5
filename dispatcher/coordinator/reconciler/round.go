package reconciler

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// itemsPerCommand keeps a command below its size limit.
const itemsPerCommand = 1000

// round is one comparison and its repairs.
type round struct {
	*Reconciler
	state *feedState
	// view and feed are from before the comparison.
	view *fsm.View
	feed fsm.Changefeed

	result  *weirv1.ReconciliationResult
	asOf    fsm.Position
	outcome Outcome
}

func (r *round) run(ctx context.Context) error {
	task := Task(r.view, r.feed, weirv1.TaskKind_TASK_KIND_RECONCILE_TABLES)
	for _, known := range task.GetReconciliation().GetKnown() {
		known.Checked = r.state.checked[fsm.TableID(known.GetId())]
		known.Verdict = r.state.doubts.verdict(fsm.TableID(known.GetId()))
	}
	result, err := r.runTask(ctx, task)
	if err != nil {
		return err
	}
	r.result = result.GetReconciliation()
	r.asOf, err = nodewire.ToPosition(result.GetStart())
	if err != nil {
		return err
	}
	if r.result.GetForget() {
		if err := r.propose(ctx, &fsm.ReconcileTables{ID: r.feed.ID, Run: r.feed.Run, Origin: r.result.GetOrigin(), Forget: true}); err != nil {
			return err
		}
		return taskboard.ErrObsolete
	}
	r.outcome.Position = r.asOf
	due := r.judge(r.host.Wall())
	r.state.doubts.update(r.result.GetDifferences(), r.host.Wall())
	if r.feed.Status != fsm.ChangefeedRunning {
		return nil
	}
	return r.repair(ctx, due)
}

// runTask runs a task on an agent that may run the changefeed, because another host may have an outdated file at a sink's path.
func (r *round) runTask(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	var excluded []fsm.Incarnation
	for n := range r.view.Nodes() {
		if n.Group == "" && writesFile(r.feed) && !r.host.MayRun(r.view, n, r.feed) {
			excluded = append(excluded, n.Incarnation)
		}
	}
	return r.tasks.RunIf(ctx, task, func(view *fsm.View) bool {
		now, _ := view.ChangefeedByID(r.feed.ID)
		return now.Run == r.feed.Run && now.StatusAt == r.feed.StatusAt && now.Source == r.feed.Source && now.Sink == r.feed.Sink
	}, excluded...)
}

// isBookkeeping reports whether a difference only tells the changefeed something, and does not affect what readers of the sink see.
func isBookkeeping(d *weirv1.CatalogDifference) bool {
	return d.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_BIND ||
		(d.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_RECORD && fsm.Standing(d.GetStanding()) != fsm.Undecided)
}

// judge sorts the differences into the outcome, and returns those that are to be repaired now.
func (r *round) judge(nowMS int64) (due []*suspect) {
	watermark := r.feed.Watermark
	for _, s := range r.state.observe(r.result.GetDifferences(), r.asOf) {
		if s.GetDegrades() {
			s.reported = true
			s.reportedMS = cmp.Or(s.reportedMS, nowMS)
		}
		if s.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_VERIFY {
			r.outcome.Unsettled = append(r.outcome.Unsettled, s.CatalogDifference)
			continue
		}
		pending := !s.GetCertain() && s.GetChangedAt() > watermark.TS
		confirmed := s.GetCertain() || (!pending && !watermark.Less(s.foundAt))
		repairable := r.canRepair(s)
		if confirmed {
			s.confirmedMS = cmp.Or(s.confirmedMS, nowMS)
			s.reported = s.GetReason() != "" && (!repairable || s.GetDegrades() || nowMS-s.confirmedMS > repairPatienceMS)
		}
		if confirmed && repairable {
			due = append(due, s)
		}
		switch {
		case confirmed && !repairable:
			r.outcome.Reported = append(r.outcome.Reported, s.CatalogDifference)
		case isBookkeeping(s.CatalogDifference) && (pending || r.feed.Status != fsm.ChangefeedRunning):
		case pending:
			r.outcome.Pending = append(r.outcome.Pending, s.CatalogDifference)
		default:
			r.outcome.Unsettled = append(r.outcome.Unsettled, s.CatalogDifference)
		}
	}
	r.outcome.Unsettled = slices.DeleteFunc(r.outcome.Unsettled, func(d *weirv1.CatalogDifference) bool { return awaitsUser(d, r.outcome.Reported) })
	return due
}

func (r *round) canRepair(s *suspect) bool {
	// An agent of release 0.6.0 or earlier proposes to displace a table that the source lacks, which would drop its replica.
	if s.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_REPORT || s.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_DISPLACE {
		return false
	}
	return s.GetCertain() || s.GetReason() == "" || r.state.repairs[subjectOf(s.CatalogDifference)] < maxRepairs
}

// repair corrects the changefeed's tables, then requests the barriers, and only then stores that the evidence has been dealt with.
func (r *round) repair(ctx context.Context, due []*suspect) error {
	corrected, err := r.correctTables(ctx, due)
	if err != nil {
		return err
	}
	var requests []*weirv1.CatalogDifference
	due = slices.DeleteFunc(due, func(s *suspect) bool { return !corrected && changesTables(s.GetAction()) })
	for _, s := range due {
		switch action := s.GetAction(); {
		case action == weirv1.CatalogAction_CATALOG_ACTION_MARK:
			err = cmp.Or(err, r.mark(ctx, fsm.TableID(s.GetTableId())))
		case !changesTables(action):
			requests = append(requests, s.CatalogDifference)
		}
	}
	if err != nil {
		return err
	}
	repairedAt, err := r.request(ctx, requests)
	if err != nil {
		return err
	}
	r.outcome.Position = r.asOf.Max(repairedAt)
	for _, s := range due {
		if s.GetReason() != "" {
			r.host.Logger.Warn("repairing a table that differs from the catalogs", "changefeed", r.feed.Name,
				"table", nameOf(s.CatalogDifference).String(), "detail", s.GetDetail())
			r.state.repairs[subjectOf(s.CatalogDifference)]++
			s.foundAt = r.outcome.Position
		}
	}
	return r.storeStamps(ctx, repairedAt)
}

func changesTables(action weirv1.CatalogAction) bool {
	return slices.Contains([]weirv1.CatalogAction{
		weirv1.CatalogAction_CATALOG_ACTION_BIND, weirv1.CatalogAction_CATALOG_ACTION_RECORD, weirv1.CatalogAction_CATALOG_ACTION_JOIN,
	}, action)
}

// correctTables proposes the corrections that are due. It returns false if a barrier has outdated them.
func (r *round) correctTables(ctx context.Context, due []*suspect) (bool, error) {
	due = slices.DeleteFunc(slices.Clone(due), func(s *suspect) bool { return !changesTables(s.GetAction()) })
	// The survey is complete once every table that has no standing gets one now.
	unsurveyed := 0
	for _, d := range r.result.GetDifferences() {
		if d.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_RECORD {
			unsurveyed++
		}
	}
	known := r.feed.Catalog
	if len(due) == 0 && known.Origin != "" && (known.Surveyed || unsurveyed > 0) {
		return true, nil
	}
	for first := 0; first == 0 || first < len(due); first += itemsPerCommand {
		command := &fsm.ReconcileTables{ID: r.feed.ID, Run: r.feed.Run, AsOf: r.asOf.Max(r.feed.Granted), Origin: r.result.GetOrigin()}
		for _, s := range due[first:min(first+itemsPerCommand, len(due))] {
			addCorrection(command, s.CatalogDifference)
		}
		unsurveyed -= len(command.Outsiders)
		if unsurveyed == 0 && !known.Surveyed {
			command.Surveyed, command.Scope, command.Source = true, r.feed.Scope, r.feed.Source
		}
		if err := r.propose(ctx, command); errors.Is(err, taskboard.ErrObsolete) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}

func addCorrection(command *fsm.ReconcileTables, d *weirv1.CatalogDifference) {
	table, id := fsm.TableID(d.GetTableId()), fsm.SourceID(d.GetSourceId())
	switch d.GetAction() { //nolint:exhaustive // see changesTables
	case weirv1.CatalogAction_CATALOG_ACTION_BIND:
		command.Bind = append(command.Bind, fsm.TableBinding{Table: table, ID: id})
	case weirv1.CatalogAction_CATALOG_ACTION_RECORD:
		command.Outsiders = append(command.Outsiders, fsm.Outsider{ID: id, Standing: fsm.Standing(d.GetStanding()), Name: nameOf(d)})
	case weirv1.CatalogAction_CATALOG_ACTION_JOIN:
		command.Join = append(command.Join, fsm.TableMove{ID: id, To: nameOf(d)})
	}
}

// propose returns [taskboard.ErrObsolete] if the state has changed so that the command no longer applies.
func (r *round) propose(ctx context.Context, command fsm.Command) error {
	_, err := r.host.Propose(ctx, &weirv1.RequestHeader{By: "reconciliation"}, command)
	if e, rejected := errors.AsType[*apierror.RejectedError](err); rejected && e.Verdict.Reason != fsm.Malformed {
		return taskboard.ErrObsolete
	}
	return err
}

// mark records that a table which Weir may not copy differs. Only a verification clears that.
func (r *round) mark(ctx context.Context, table fsm.TableID) error {
	err := r.propose(ctx, &fsm.RecordComparison{Table: table, Differs: true})
	if err == nil {
		r.state.doubts.noteMarked(table)
	}
	return err
}

// request has an agent write the barriers that repair the differences, and returns a position after them.
func (r *round) request(ctx context.Context, differences []*weirv1.CatalogDifference) (fsm.Position, error) {
	if len(differences) == 0 {
		return fsm.Position{}, nil
	}
	task := Task(r.view, r.feed, weirv1.TaskKind_TASK_KIND_REPAIR_TABLES)
	task.Reconciliation, task.Repairs = nil, differences
	result, err := r.runTask(ctx, task)
	if _, failed := errors.AsType[*apierror.TaskError](err); failed {
		for _, d := range differences {
			r.state.suspects[subjectOf(d)].reported = true
		}
	}
	if err != nil {
		return fsm.Position{}, err
	}
	return nodewire.ToPosition(result.GetStart())
}

// storeStamps stores the new stamps and the cursor, and then remembers which tables need no comparison.
func (r *round) storeStamps(ctx context.Context, repairedAt fsm.Position) error {
	var stamps []fsm.TableStamp
	for _, update := range r.result.GetUpdates() {
		t, _ := r.view.Table(fsm.TableID(update.GetId()))
		if stamp := decodeStamp(update.GetStamp()); stamp != t.Identity.Stamp {
			stamps = append(stamps, fsm.TableStamp{Table: t.ID, Stamp: stamp})
		}
	}
	findings, cursor := inspection.SplitCursor(r.feed.Catalog.Cursor)
	changed := len(stamps) > 0 || r.result.GetCursor() != cursor || repairedAt != fsm.Position{}
	for first := 0; changed && (first == 0 || first < len(stamps)); first += itemsPerCommand {
		command := &fsm.RecordStamps{ID: r.feed.ID, Run: r.feed.Run, Cursor: r.feed.Catalog.Cursor, RepairedAt: repairedAt}
		command.Stamps = stamps[first:min(first+itemsPerCommand, len(stamps))]
		if first+itemsPerCommand >= len(stamps) {
			command.Cursor = inspection.JoinCursor(findings, r.result.GetCursor())
		}
		if err := r.propose(ctx, command); err != nil {
			return err
		}
	}
	r.remember()
	return nil
}

// storeFindings replaces the findings that the next leader begins with.
func (r *round) storeFindings(ctx context.Context, findings []concern.Concern) error {
	view, err := r.host.LeaderView() // the round may have stored a new cursor
	if err != nil {
		return err
	}
	if view.Meta().Term != r.view.Meta().Term {
		return taskboard.ErrObsolete
	}
	feed, _ := view.ChangefeedByID(r.feed.ID)
	_, rest := inspection.SplitCursor(feed.Catalog.Cursor)
	cursor := inspection.JoinCursor(findings, rest)
	if cursor == feed.Catalog.Cursor {
		return nil
	}
	return r.propose(ctx, &fsm.RecordStamps{ID: r.feed.ID, Run: r.feed.Run, Cursor: cursor})
}

func (r *round) remember() {
	inOrder := map[fsm.TableID]bool{}
	for _, update := range r.result.GetUpdates() {
		r.state.checked[fsm.TableID(update.GetId())] = update.GetChecked()
		inOrder[fsm.TableID(update.GetId())] = update.GetInOrder()
	}
	isGone := func(id fsm.TableID) bool {
		_, exists := r.view.Table(id)
		return !exists
	}
	maps.DeleteFunc(r.state.checked, func(id fsm.TableID, _ uint64) bool { return isGone(id) })
	maps.DeleteFunc(r.state.repairs, func(s subject, _ int) bool {
		return r.state.suspects[s] == nil && (inOrder[s.table] || isGone(s.table))
	})
}
