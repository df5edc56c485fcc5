package commands

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Recopy returns the command of a resume that copies all tables again. It still lacks its position, which comes from a new slot.
func Recopy(view *fsm.View, req *weirv1.ResumeChangefeedRequest) (*fsm.ResumeChangefeed, error) {
	if req.GetFrom() != nil {
		return nil, apierror.Malformed("from", "must be omitted with recopy, which starts at a new replication slot")
	}
	name := req.GetName()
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

// checkNotBeyondWAL rejects an ordinary resume of a changefeed whose source has been seen without WAL that the changefeed had passed.
// That WAL may have grown past the position since, and the source need not show any more that it has gone back.
func checkNotBeyondWAL(view *fsm.View, resume *fsm.ResumeChangefeed) error {
	feed, _ := view.Changefeed(resume.Name)
	if feed.Status != fsm.ChangefeedIsFailed || feed.Reason != taskreason.BeyondWAL || resume.Force {
		return nil
	}
	return apierror.TaskFailure(taskreason.BeyondWAL,
		"changefeed %s has failed because its source's WAL ended before its position, so resuming it would skip changes", feed.Name).
		Next("save the rows that only the sink has, and run weir changefeed resume %s --recopy; "+
			"only if the agents had reached the wrong server, use --force instead", shellword.Quote(feed.Name))
}
