package server

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/inspection"
	"github.com/weir-project/weir/internal/planning"
)

// inspectEvery is the pause between two inspections of one source database.
const inspectEvery = 5 * time.Second

// sourceObserver is an optional extension of SoftState. Without it no source is inspected.
type sourceObserver interface {
	SoftState
	// ObserveSource records an attempt to inspect a changefeed's source, which produced a report or else a failure.
	ObserveSource(feed fsm.Changefeed, report *inspection.Report, failure string)
}

// hasObjectsAtSource is false while a changefeed's slot is being created or dropped.
func hasObjectsAtSource(feed fsm.Changefeed) bool {
	return fsm.HasSlot(feed.Source) && feed.Status != fsm.ChangefeedIsCreating && feed.Status != fsm.ChangefeedIsRemoving
}

// sourceWatcher has agents inspect one source database, while this server leads and a changefeed reads that database. Each
// database has its own watcher, so that one that hangs delays no other.
type sourceWatcher struct {
	server     *Server
	observer   sourceObserver
	connection string // see planning.ConnectionOf
	previous   map[feedRun]inspected
}

type feedRun struct {
	id  fsm.ChangefeedID
	run uint64
}

// inspected is what a changefeed's next inspection needs from the previous one.
type inspected struct {
	watermark fsm.Position
	// anchor stays 0 until the slot has been seen at or below the watermark. After a restore, or before an initial copy, it can
	// legitimately begin later.
	anchor uint64
}

// watchSources starts the watchers that are missing.
func (s *Server) watchSources(ctx context.Context, view *fsm.View) {
	observer, ok := s.config.Soft.(sourceObserver)
	if !ok {
		return
	}
	for feed := range view.Changefeeds() {
		if !hasObjectsAtSource(feed) {
			continue
		}
		connection := planning.ConnectionOf(feed.Source)
		if _, running := s.watchedSources.LoadOrStore(connection, struct{}{}); !running {
			w := &sourceWatcher{server: s, observer: observer, connection: connection}
			s.background.Go(func() { w.run(ctx) })
		}
	}
}

func (w *sourceWatcher) run(ctx context.Context) {
	defer w.server.watchedSources.Delete(w.connection)
	for {
		view, err := w.server.leaderView()
		if err != nil {
			return
		}
		feeds := w.changefeeds(view)
		if len(feeds) == 0 {
			return
		}
		w.inspect(ctx, view, feeds)
		if w.server.sleep(ctx, inspectEvery) != nil {
			return
		}
	}
}

func (w *sourceWatcher) changefeeds(view *fsm.View) (feeds []fsm.Changefeed) {
	for feed := range view.Changefeeds() {
		if hasObjectsAtSource(feed) && planning.ConnectionOf(feed.Source) == w.connection {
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
	result, err := w.server.runTaskIf(ctx, planning.InspectTask(requests), unchanged(feeds))
	if failure, failed := errors.AsType[*taskError](err); failed {
		for _, feed := range feeds {
			w.observer.ObserveSource(feed, nil, failure.Error())
		}
	}
	if err != nil || len(result.GetSources()) != len(feeds) {
		return
	}
	next := make(map[feedRun]inspected, len(feeds))
	for i, feed := range feeds {
		report := planning.DecodeReport(result.GetSources()[i])
		w.observer.ObserveSource(feed, &report, "")
		seen := inspected{watermark: feed.Watermark}
		if requests[i].KnownAnchor != 0 || report.Anchor <= feed.Watermark.TS {
			seen.anchor = report.Anchor
		}
		next[feedRun{feed.ID, feed.Run}] = seen
	}
	w.previous = next
}

// unchanged holds while the changefeeds still own their objects, and their watermarks have not gone back.
func unchanged(feeds []fsm.Changefeed) precondition {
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
	if !r.Running { // only running dispatchers report whether they are skipped, and each checks its table when it starts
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
		progress, reported := w.observer.Progress(row.ID)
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
