package reconciler

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

func writesFile(feed fsm.Changefeed) bool { return session.SchemeOf(feed.Sink) == "sqlite" }

// Task returns a task that has everything that a changefeed knows about its tables.
func Task(view *fsm.View, feed fsm.Changefeed, kind weirv1.TaskKind) *weirv1.Task {
	known := feed.Catalog
	request := &weirv1.Reconciliation{
		Patterns: nodewire.FromScope(feed.Scope), Watermark: nodewire.FromPosition(feed.Watermark), Running: feed.Status == fsm.ChangefeedRunning,
		StoresIds: true, Origin: known.Origin, Surveyed: known.Surveyed, Cursor: known.Cursor, Verifies: true,
	}
	for t := range view.Tables(feed.ID) {
		if t.Trigger || t.Dropping {
			continue
		}
		request.Known = append(request.Known, &weirv1.KnownTable{
			Id: int64(t.ID), Table: &weirv1.TableRef{Schema: t.Schema, Name: t.Name}, SourceId: uint32(t.Identity.ID),
			Start: nodewire.FromPosition(t.Start), Stamp: encodeStamp(t.Identity.Stamp),
		})
	}
	for _, o := range known.Outsiders.All() {
		request.Outsiders = append(request.Outsiders, &weirv1.Outsider{
			SourceId: uint32(o.ID), Standing: uint32(o.Standing), Table: &weirv1.TableRef{Schema: o.Name.Schema, Name: o.Name.Name},
		})
	}
	cluster := view.Meta().Cluster
	return &weirv1.Task{
		Kind: kind, Source: feed.Source, Sink: feed.Sink, Cluster: cluster, Changefeed: feed.Name, Run: feed.Run,
		Slot: slotname.Of(cluster, feed.Name), Start: nodewire.FromPosition(feed.Start), Reconciliation: request,
	}
}

func encodeStamp(s fsm.Stamp) *weirv1.TableStamp {
	return &weirv1.TableStamp{File: s.File, ReplicaFile: s.ReplicaFile, Spelling: s.Spelling, Unlogged: s.Unlogged, Filled: s.Filled}
}

func decodeStamp(s *weirv1.TableStamp) fsm.Stamp {
	return fsm.Stamp{File: s.GetFile(), ReplicaFile: s.GetReplicaFile(), Spelling: s.GetSpelling(), Unlogged: s.GetUnlogged(), Filled: s.GetFilled()}
}

// Describe returns a difference and its next step as one line.
func Describe(d *weirv1.CatalogDifference) string {
	text := d.GetDetail()
	if text == "" {
		text = "it has yet to be compared with the source's catalog"
	}
	switch {
	case d.GetStatement() != "":
		return text + "; run at the sink: " + d.GetStatement()
	case d.GetCommand() != "":
		return text + "; see weir cluster concerns, or run: " + d.GetCommand()
	default:
		return text
	}
}
