package commands

import (
	"github.com/weir-project/weir/api/internal/apierror"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/replication/feeduri"
	"github.com/weir-project/weir/internal/replication/taskreason"
)

// Recopy returns the command of a resume that copies all tables again. It still lacks its position, which comes from a new slot.
func Recopy(view *fsm.View, req *weirv1.ResumeChangefeedRequest) (*fsm.ResumeChangefeed, error) {
	if req.GetFrom() != nil {
		return nil, apierror.Malformed("from", "must be omitted with recopy, which starts at a new replication slot")
	}
	name := req.GetName()
	if err := requireLevel4(view); err != nil {
		return nil, err
	}
	feed, err := ChangefeedNamed(view, name)
	if err != nil {
		return nil, err
	}
	if !fsm.HasSlot(feed.Source) || !feeduri.BuiltInSink(feed.Sink) || feeduri.RequiresWal2json(feed.Source) {
		return nil, apierror.TaskFailure(taskreason.NeedsPgoutput, "copying all tables again needs a PostgreSQL source without plugin=wal2json, and a sqlite, postgres or mysql sink").
			Next("remove changefeed %s, drop its tables at the sink, and create it again", name)
	}
	return &fsm.ResumeChangefeed{Name: name, Recopy: true}, nil
}
