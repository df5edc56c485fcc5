package changefeed

import (
	"context"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

func cleanCommand(changefeed, sink string) string {
	return "weir changefeed remove " + shellword.Quote(changefeed) + " --clean --sink " + shellword.Quote(sink)
}

// clean deletes a changefeed's metadata at the sink. The removal has been requested; feed is nil if it is complete.
func (c *changefeedRemove) clean(ctx context.Context, x *call.Call, h *weirv1.ResponseHeader, feed *weirv1.Changefeed, sink string) error {
	switch {
	case sink == "":
		return call.CommandError(client.Rejected, fsm.UnknownChangefeed.String(), "changefeed %s no longer exists, so its sink is unknown", c.Name).
			Next("name it with --sink URI")
	case feed != nil && awaitCleanup(ctx, x.API, feed) != nil:
		return call.CommandError(client.Fault, "STILL_RUNNING", "changefeed %s is still being removed", c.Name).
			Next("once it is gone, run: %s", cleanCommand(c.Name, sink))
	}
	left, _ := leftovers(ctx, x, c.Name, sink) // only the metadata says which tables are replicas; cleanSink reports a failure
	if err := cleanSink(ctx, x, c.Name, sink); err != nil {
		e := call.Classify(err)
		return call.Saying(*e, e.Parts().Next("to clean the sink later, run: %s", cleanCommand(c.Name, sink)))
	}
	defer noteLeftovers(x, c.Name, feed, &weirv1.Leftovers{Replicas: left.GetReplicas()}, nil)
	return x.PrintDone(h, call.Done{Changefeed: c.Name}, "changefeed %s is removed, and its metadata at the sink is deleted", c.Name)
}

func cleanSink(ctx context.Context, x *call.Call, changefeed, sink string) error {
	_, err := weirv1.NewSinksClient(x.API).CleanSink(ctx, &weirv1.CleanSinkRequest{Changefeed: changefeed, Sink: sink})
	if !call.NeedsFallback(err) {
		return err
	}
	status, err := x.API.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	_, err = tasks.Run(ctx, tasks.CleanTask(status.GetCluster(), changefeed, sink), func(ctx context.Context) error {
		switch _, err := x.API.Changefeed(ctx, changefeed, nil); {
		case err == nil:
			return &client.Error{
				Class: client.Rejected, Reason: fsm.ChangefeedExists.String(), Message: "changefeed " + changefeed + " exists and needs its metadata",
			}
		case client.Reason(err) == fsm.UnknownChangefeed.String():
			return nil
		default:
			return err
		}
	})
	return err
}

// noteLeftovers lists what stays at the sink, or why that is unknown, and what stays at the source. feed may be nil.
func noteLeftovers(x *call.Call, name string, feed *weirv1.Changefeed, left *weirv1.Leftovers, err error) {
	if x.AsJSON() {
		return
	}
	source, clean := feed.GetSource(), cleanCommand(name, feed.GetSink())
	if err != nil {
		x.Note("weir: the replica tables and the metadata stay at the sink, and could not be listed: %v; delete the metadata with: %s", err, clean)
	}
	if len(left.GetReplicas()) > 0 {
		x.Note("weir: replica tables that stay at the sink: %s", call.Abbreviate(left.GetReplicas(), ", "))
	}
	if len(left.GetMetadata()) > 0 {
		x.Note("weir: metadata that stays at the sink: %s; delete it with: %s", call.Abbreviate(left.GetMetadata(), ", "), clean)
	}
	if fsm.HasSlot(source) && !strings.Contains(source, "ddl=false") && !strings.Contains(source, "ddl=recopy") {
		x.Note("weir: the event triggers stay at the source; once no changefeed reads it, remove them as an administrator with: "+
			"weir source uninstall %s", shellword.Quote(source))
	}
}

// leftovers lists what a changefeed has written to a sink. The result is only shown as a note, so the function waits just
// briefly for the sink, and does nothing if the output is JSON.
func leftovers(ctx context.Context, x *call.Call, changefeed, sink string) (*weirv1.Leftovers, error) {
	if x.AsJSON() || !feeduri.BuiltInSink(sink) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(x.Flags.Timeout/3, 5*time.Second))
	defer cancel()
	resp, err := weirv1.NewSinksClient(x.API).ListLeftovers(ctx, &weirv1.ListLeftoversRequest{Changefeed: changefeed, Sink: sink})
	if !call.CannotInspect(err) {
		return resp.GetLeftovers(), err
	}
	status, err := x.API.Status(ctx, false, nil)
	if err != nil {
		return nil, err
	}
	result, err := call.RunLocally(ctx, tasks.LeftoversTask(status.GetCluster(), changefeed, sink))
	return result.GetLeftovers(), err
}
