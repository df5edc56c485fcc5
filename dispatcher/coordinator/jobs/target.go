package jobs

import (
	"cmp"
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/coordinator/planning"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// catalog is a view as a planning.Catalog.
type catalog struct{ view *fsm.View }

func (c catalog) Cluster() string { return c.view.Meta().Cluster }

func (c catalog) Changefeed(_ context.Context, name string) (planning.Target, error) {
	feed, err := commands.ChangefeedNamed(c.view, name)
	return targetOfFeed(c.view, feed), err
}

func (c catalog) TableOf(_ context.Context, dispatcher uint64) (string, *weirv1.TableRef, error) {
	row, ok := c.view.Dispatcher(fsm.DispatcherID(dispatcher))
	if !ok {
		return "", nil, apierror.UnknownDispatcher(c.view, dispatcher)
	}
	if shard, isShard := c.view.ShardOf(row.ID); isShard {
		facts := fsm.Facts{Dispatcher: row.ID, Changefeed: shard.Group, Table: shard.Name}
		return "", nil, apierror.RejectedAt(fsm.ShardDispatcher, facts, c.view.Meta().Index)
	}
	t, _ := c.view.Table(row.Table)
	feed, _ := c.view.ChangefeedByID(t.Changefeed)
	return feed.Name, &weirv1.TableRef{Schema: t.Schema, Name: t.Name}, nil
}

func targetOfFeed(view *fsm.View, feed fsm.Changefeed) planning.Target {
	target := planning.Target{Cluster: view.Meta().Cluster, Changefeed: feed.Name, Exists: feed.ID != 0, Source: feed.Source, Sink: feed.Sink}
	target.Transient = feed.Run == 0 || feed.Status == fsm.ChangefeedIsRemoving // a reservation has no run yet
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

// targetToCheck returns the changefeed that a request changes, with the facts about the cluster that its check needs.
func (m *Manager) targetToCheck(ctx context.Context, view *fsm.View, req commands.Request) (planning.Target, error) {
	target, err := planning.TargetOf(ctx, catalog{view}, req)
	if err != nil {
		return target, err
	}
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest, *weirv1.AddTablesRequest:
		target.Preflight = m.preflightOf(view, target.Changefeed)
	case *weirv1.UpdateChangefeedRequest:
		target.Preflight = m.preflightOf(view, target.Changefeed)
		if r.GetSink() == "" {
			break
		}
		if v := m.tryUpdate(view, r.GetName()); !v.OK() { // the positions of running dispatchers mean nothing
			return target, &apierror.RejectedError{Verdict: v}
		}
		feed, _ := view.Changefeed(r.GetName())
		target.Preflight.Run, target.Preflight.Written = feed.Run, writtenSpans(view, feed)
	}
	return target, nil
}

// tryUpdate returns the verdict that any update of the changefeed would get.
func (m *Manager) tryUpdate(view *fsm.View, name string) fsm.Verdict {
	v := m.host.DryRun(view, m.host.Proposal(nil, "", &fsm.UpdateChangefeed{Name: name}))
	v.Index = view.Meta().Index
	return v
}

// preflightOf returns what a check of the named changefeed, which need not exist, has to know of the state.
func (m *Manager) preflightOf(view *fsm.View, name string) *weirv1.Preflight {
	feed, exists := view.Changefeed(name)
	if !exists || feed.Status == fsm.ChangefeedIsCreating {
		feed.Scope.Include = fsm.NoPattern // unless the request asks for more
	}
	facts := &weirv1.Preflight{Agents: m.countAgents(view), Dispatchers: countDispatchers(view, feed), Others: otherChangefeeds(view, name)}
	facts.Packs, facts.PackedAgents = !view.Meta().Policy.Scheduling.SpreadChangefeeds, packedAgents(view, feed)
	facts.Patterns = cmp.Or(nodewire.FromScope(feed.Scope), &weirv1.TablePatterns{})
	return facts
}

// countAgents counts the live nodes that run tasks, which embedded workers do not. A new leader has seen no polls yet, and
// counts every live node.
func (m *Manager) countAgents(view *fsm.View) uint32 {
	var live, agents uint32
	for n := range view.Nodes() {
		if n.Status != fsm.NodeStatusLive || n.Group != "" {
			continue
		}
		live++
		if m.tasks.HasPolled(n.Incarnation) {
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

// packedAgents returns the number of agents that a changefeed needs even if the scheduler packs changefeeds onto few agents.
// The scheduler keeps the spans of a split table apart, and all dispatchers of a changefeed that has a rule to spread them.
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
			Patterns: nodewire.FromScope(feed.Scope), PackedAgents: packedAgents(view, feed),
		}
		if feeduri.CanLoop(feed.Source, feed.Sink) {
			other.Tables = targetOfFeed(view, feed).Tables
		}
		others = append(others, other)
	}
	return others
}

// writtenSpans lists the dispatchers whose positions a new sink has to be checked against. A dispatcher that is still at the
// changefeed's start has written nothing, and is left out, with two exceptions. If a barrier has been granted, the old sink
// may have a schema change. If the dispatcher starts with a copy, the new sink's table has to be empty.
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
