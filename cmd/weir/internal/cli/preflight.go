package cli

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/mysql"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
)

// preflightTimeout bounds a check against a database that perhaps only the agents can reach. They repeat every check, so
// a database that does not respond fails no command.
const preflightTimeout = 3 * time.Second

// preflightContext leaves at least half of the command's time for the request itself.
func preflightContext(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := preflightTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// preflight rejects, before a request is sent, tables that would stop their changefeed.
type preflight struct {
	sink string
	// copies says whether the tables' rows are copied first.
	copies bool
	// existing are the tables that the changefeed has already.
	existing []*weirv1.Table
}

// checkSource rejects a table that the source cannot deliver completely.
func (f preflight) checkSource(t *sourceTable) error {
	if t.trouble == "" || (t.reason == postgres.ReasonRowSecurity && !f.copies) {
		return nil
	}
	return &dispatcher.StopError{Reason: t.reason, Text: t.trouble}
}

// checkSink rejects tables that the sink cannot keep equal to the source's.
func (f preflight) checkSink(ctx context.Context, specs []*weirv1.TableSpec, source []sourceTable) error {
	sink, err := tableCheckerOf(f.sink)
	if err != nil || sink == nil || len(specs) == 0 {
		return err
	}
	added := make(map[dispatcher.TableName][]string, len(specs))
	for _, spec := range specs {
		added[dispatcher.TableName{Schema: spec.GetSchema(), Name: spec.GetName()}] = nil
	}
	for _, t := range source {
		if _, ok := added[t.name]; ok {
			added[t.name] = t.columns
		}
	}
	var existing []dispatcher.TableName
	for _, t := range f.existing {
		existing = append(existing, dispatcher.TableName{Schema: t.GetSchema(), Name: t.GetName()})
	}
	ctx, cancel := preflightContext(ctx)
	defer cancel()
	return sink.CheckTables(ctx, f.sink, added, existing)
}

type tableChecker interface {
	CheckTables(ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName) error
}

// tableCheckerOf returns nil for a sink that is not built in.
func tableCheckerOf(uri string) (tableChecker, error) {
	const patience = 200 * time.Millisecond // these waits outlast the context
	switch scheme, _, _ := strings.Cut(uri, ":"); scheme {
	case pgsink.Scheme:
		return pgsink.New(pgsink.Config{Patience: patience})
	case mysql.Scheme:
		return mysql.New(mysql.Config{Patience: patience})
	case sqlite.Scheme:
		return sqlite.New(sqlite.Config{BusyTimeout: patience})
	default:
		return nil, nil
	}
}

// checkStart rejects a position beyond the end of a server's WAL.
func checkStart(ctx context.Context, source string, start fsm.Position) error {
	if !isServer(source) || start == (fsm.Position{}) {
		return nil
	}
	ctx, cancel := preflightContext(ctx)
	defer cancel()
	if stop, ok := errors.AsType[*dispatcher.StopError](postgres.CheckStart(ctx, source, start)); ok && stop.Reason == postgres.ReasonBeyondWAL {
		return stop
	}
	return nil
}

// checkResume applies checkStart to the position of resume --from.
func checkResume(ctx context.Context, p plane.Plane, req *weirv1.ResumeChangefeedRequest) error {
	if req.GetFrom() == nil {
		return nil
	}
	feed, _ := p.Changefeed(ctx, req.GetName(), nil) // the request itself reports a missing changefeed
	return checkStart(ctx, feed.GetSource(), fsm.At(req.GetFrom().GetTs()))
}
