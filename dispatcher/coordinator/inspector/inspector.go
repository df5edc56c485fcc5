// Package inspector has agents inspect the source databases periodically, while this server leads. Each report describes a
// changefeed's replication slot, publication and event triggers. It goes to the leader's unreplicated state, from which
// health, concerns and metrics are derived.
package inspector

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/host"
)

// inspectEvery is the pause between two inspections of one source database.
const inspectEvery = 5 * time.Second

// Inspector runs the inspections of one server.
type Inspector struct {
	host  *host.Host
	tasks *taskboard.Board
	// watched has the connections for which a sourceWatcher is running.
	watched sync.Map
}

// New returns an inspector that does nothing until [Inspector.Sweep] is called.
func New(h *host.Host, tasks *taskboard.Board) *Inspector { return &Inspector{host: h, tasks: tasks} }

// hasObjectsAtSource reports whether a changefeed should have a slot at its source. While the slot is being created or
// dropped, there is nothing to expect.
func hasObjectsAtSource(feed fsm.Changefeed) bool {
	return fsm.HasSlot(feed.Source) && feed.Status != fsm.ChangefeedIsCreating && feed.Status != fsm.ChangefeedIsRemoving
}

// sourceWatcher has agents inspect one source database, while this server leads and a changefeed reads that database. Each
// database has its own watcher, so that one that hangs delays no other.
type sourceWatcher struct {
	inspector  *Inspector
	connection string // see feeduri.ConnectionOf
	previous   map[feedRun]inspected
}

type feedRun struct {
	id  fsm.ChangefeedID
	run uint64
}

// inspected is what a changefeed's next inspection needs from the previous one.
type inspected struct {
	watermark fsm.Position
	// anchor is the slot's position, against which the next inspection detects a slot that has been replaced or advanced. It
	// stays 0 until the slot has been seen at or below the watermark, because after a restore or before an initial copy the
	// slot may rightly be ahead.
	anchor uint64
}

// Sweep starts a watcher for each source database in the leader's view that has none.
func (i *Inspector) Sweep(ctx context.Context, view *fsm.View) {
	for feed := range view.Changefeeds() {
		if !hasObjectsAtSource(feed) {
			continue
		}
		connection := feeduri.ConnectionOf(feed.Source)
		if _, running := i.watched.LoadOrStore(connection, struct{}{}); !running {
			w := &sourceWatcher{inspector: i, connection: connection}
			i.host.Go(func() { w.run(ctx) })
		}
	}
}

func (w *sourceWatcher) run(ctx context.Context) {
	defer w.inspector.watched.Delete(w.connection)
	for {
		view, err := w.inspector.host.LeaderView()
		if err != nil {
			return
		}
		feeds := w.changefeeds(view)
		if len(feeds) == 0 {
			return
		}
		w.inspect(ctx, view, feeds)
		if w.inspector.host.Sleep(ctx, inspectEvery) != nil {
			return
		}
	}
}

func (w *sourceWatcher) changefeeds(view *fsm.View) (feeds []fsm.Changefeed) {
	for feed := range view.Changefeeds() {
		if hasObjectsAtSource(feed) && feeduri.ConnectionOf(feed.Source) == w.connection {
			feeds = append(feeds, feed)
		}
	}
	return feeds
}

// inspect runs one task for all the changefeeds, and records its outcome for each.
func (w *sourceWatcher) inspect(ctx context.Context, view *fsm.View, feeds []fsm.Changefeed) {
	requests := make([]inspection.Request, len(feeds))
	for i, feed := range feeds {
		requests[i] = w.request(view, feed)
	}
	result, err := w.inspector.tasks.RunIf(ctx, inspectTask(requests), unchanged(feeds))
	if failure, failed := errors.AsType[*apierror.TaskError](err); failed {
		for _, feed := range feeds {
			w.inspector.host.Leader.ObserveSource(feed, nil, failure.Error())
		}
	}
	if err != nil || len(result.GetSources()) != len(feeds) {
		return
	}
	next := make(map[feedRun]inspected, len(feeds))
	for i, feed := range feeds {
		report := decodeReport(result.GetSources()[i])
		w.inspector.host.Leader.ObserveSource(feed, &report, "")
		seen := inspected{watermark: feed.Watermark}
		if requests[i].KnownAnchor != 0 || report.Anchor <= feed.Watermark.TS {
			seen.anchor = report.Anchor
		}
		next[feedRun{feed.ID, feed.Run}] = seen
	}
	w.previous = next
}

// unchanged is the precondition of an inspection, which may advance a slot up to the watermark in its request. It holds
// while each changefeed has the same source, and has not been removed or rewound.
func unchanged(feeds []fsm.Changefeed) taskboard.Precondition {
	return func(view *fsm.View) bool {
		for _, feed := range feeds {
			now, _ := view.ChangefeedByID(feed.ID)
			if !hasObjectsAtSource(now) || now.Run != feed.Run || now.Source != feed.Source {
				return false
			}
		}
		return true
	}
}

func (w *sourceWatcher) request(view *fsm.View, feed fsm.Changefeed) inspection.Request {
	previous, known := w.previous[feedRun{feed.ID, feed.Run}]
	r := inspection.Request{
		Source: feed.Source, Slot: slotname.Of(view.Meta().Cluster, feed.Name), Running: feed.Status == fsm.ChangefeedRunning,
		Watermark: feed.Watermark, KnownAnchor: previous.anchor,
	}
	r.Idle = !r.Running || (known && previous.watermark == feed.Watermark)
	// A stopped dispatcher does not report whether its table is skipped, so its table cannot be judged. The dispatcher
	// checks the table itself when it starts.
	if !r.Running {
		return r
	}
	for table := range view.Tables(feed.ID) {
		if !table.Trigger && !table.Dropping && w.hasStreamingSpan(view, table.ID) {
			r.Streaming = append(r.Streaming, fsm.TableRef{Schema: table.Schema, Name: table.Name})
		}
	}
	return r
}

func (w *sourceWatcher) hasStreamingSpan(view *fsm.View, table fsm.TableID) bool {
	for row := range view.DispatchersOfTable(table) {
		progress, reported := w.inspector.host.Leader.Progress(row.ID)
		if row.Phase == fsm.Running && reported && progress.Epoch == row.Epoch && isStreaming(&progress) {
			return true
		}
	}
	return false
}

// isStreaming is false for a position of stage none, which precedes the initial copy.
func isStreaming(p *session.Progress) bool {
	return !p.Copying && p.SkipReason == "" && p.Position.Stage != fsm.StageNone
}
