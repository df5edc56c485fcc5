package commands

import (
	"github.com/weir-project/weir/api/internal/apierror"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/feeduri"
	"github.com/weir-project/weir/internal/connector/taskreason"
)

// IsRecopy reports whether a resume forces a new run and leaves its position to an agent, which takes it from a new slot.
func IsRecopy(req *weirv1.ResumeChangefeedRequest) bool {
	return req.GetForce() && req.GetValidate() && req.GetFrom() == nil
}

// Recopy returns the command of such a request, still without its position.
func Recopy(view *fsm.View, name string) (*fsm.ResumeChangefeed, error) {
	if err := requireLevel4(view); err != nil {
		return nil, err
	}
	feed, err := ChangefeedNamed(view, name)
	if err != nil {
		return nil, err
	}
	if !fsm.HasSlot(feed.Source) || !feeduri.BuiltInSink(feed.Sink) || feeduri.RequiresWal2json(feed.Source) {
		return nil, apierror.TaskFailure(taskreason.NeedsPgoutput,
			"copying all tables again needs a PostgreSQL source without plugin=wal2json, and a sqlite, postgres or mysql sink; "+
				"remove changefeed %s, drop its tables at the sink, and create it again", name)
	}
	return &fsm.ResumeChangefeed{Name: name, Recopy: true}, nil
}
