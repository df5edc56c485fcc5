package changefeed

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/internal/base/address"
)

// A program that embeds a node can bring its own source and sink. The CLI accepts their schemes only while a live node advertises
// them, so that a misspelled built-in scheme is still an error. No agent can open such a source, so its requests are not planned.

func customSource(uri string) bool {
	scheme := session.SchemeOf(address.Normalize(uri))
	return scheme != wal2json.Scheme && scheme != postgres.Scheme
}

// anySource is sourceURI for a changefeed, whose source need not be built in.
func anySource(x *call.Call, uri string) (string, error) {
	if customSource(uri) && advertised(x, uri, (*weirv1.Node).GetSourceSchemes) {
		return uri, nil
	}
	return sourceURI(uri)
}

// anySink is anySource for a sink.
func anySink(x *call.Call, uri string) (string, error) {
	if !feeduri.BuiltInSink(address.Normalize(uri)) && advertised(x, uri, (*weirv1.Node).GetSinkSchemes) {
		return uri, nil
	}
	return sinkURI("--sink", uri)
}

// advertised reports whether a live node has declared the URI's scheme. It gives up early, because the usual cause is a typing error.
func advertised(x *call.Call, uri string, schemes func(*weirv1.Node) []string) bool {
	if session.SchemeOf(uri) == uri || address.HoldsPassword(uri) {
		return false
	}
	api, err := x.Connect()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(x.Context, x.Flags.Timeout/5)
	defer cancel()
	nodes, _ := api.Nodes(ctx, nil)
	return slices.ContainsFunc(nodes, func(n *weirv1.Node) bool {
		return n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE && slices.Contains(schemes(n), session.SchemeOf(uri))
	})
}

// adaptToCustomSource applies withoutPlanning if the changefeed has such a source. If the changefeed does not exist, the request
// itself gets that rejection.
func adaptToCustomSource(x *call.Call, req *weirv1.AddTablesRequest) error {
	if x.Sent.Repeated() {
		return nil
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		switch feed, err := api.Changefeed(ctx, req.GetChangefeed(), x.Read()); {
		case call.IsRejected(err):
			return nil
		case err == nil && customSource(feed.GetSource()):
			return withoutPlanning(req)
		default:
			return err
		}
	})
}

// withoutPlanning rewrites the tables of a custom source, so that the request needs no agent.
func withoutPlanning(req *weirv1.AddTablesRequest) error {
	if req.GetStartMode() == weirv1.StartMode_START_MODE_NOW || req.GetExistingRows() != 0 || len(req.GetExclude()) > 0 {
		return call.Usage("--start now, --existing-rows and --exclude need a built-in source").Next("omit them")
	}
	req.Validation, req.StartMode = 0, 0
	for _, t := range req.GetTables() {
		if t.GetSplitCount() > 0 || len(t.GetSplitAt()) > 0 || tablepattern.IsPattern(t.GetName()) {
			return call.Usage("--table %q: patterns, split= and at= need a built-in source", t.GetName()).Next("give a plain name")
		}
		ref := tasks.Qualify(t.GetName())
		t.Schema, t.Name = ref.GetSchema(), ref.GetName()
	}
	return nil
}

// CustomSinkFlags holds what Weir cannot find out about a sink that is not built in.
type CustomSinkFlags struct {
	SinkMaxWrite time.Duration `placeholder:"DURATION" help:"For a custom sink that checks no fencing tokens: the longest time that a write can take."`
}

func (f *CustomSinkFlags) describeSink(x *call.Call, req *weirv1.CreateChangefeedRequest) error {
	builtIn, ms := feeduri.BuiltInSink(req.GetSink()), f.SinkMaxWrite.Milliseconds()
	switch {
	case f.SinkMaxWrite == 0:
		if !builtIn {
			x.Remark("weir: assuming that the sink checks fencing tokens; a sink that does not needs --sink-max-write")
		}
	case builtIn:
		return call.Usage("--sink-max-write applies only to a custom sink, because the built-in ones check tokens").Next("omit it")
	case ms < 1 || ms > math.MaxUint32:
		return call.Usage("--sink-max-write %s is invalid", f.SinkMaxWrite).Next("use a duration such as 500ms")
	default:
		req.SinkFenced, req.SinkMaxWriteMs = false, uint32(ms)
	}
	return nil
}
