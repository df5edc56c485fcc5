package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/position"
	"github.com/weir-project/weir/internal/base/shellword"
)

const (
	blockerPoll = time.Second
	// maxNoted is how many items of a list a note names.
	maxNoted = 20
)

func abbreviate(items []string, separator string) string {
	if len(items) <= maxNoted {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(items[:maxNoted], separator), separator, len(items)-maxNoted)
}

// watchBlockers tells the user which open transactions keep PostgreSQL from creating a request's slot, while the request
// waits. The caller passes the request's result to explain. That ends the watching and, if the request has timed out, adds
// the transactions to the error.
func (x *call) watchBlockers(ctx context.Context, req *weirv1.CreateChangefeedRequest) (explain func(error) error) {
	if !fsm.HasSlot(req.GetSource()) || !position.IsZero(req.GetStart()) {
		return func(err error) error { return err }
	}
	ctx, cancel := context.WithCancel(ctx)
	source, last := req.GetSource(), make(chan string, 1)
	go func() {
		var waitsFor string
		for round := 0; clock.Sleep(ctx, clock.SystemTimers{}, min(blockerPoll, x.flags.Timeout/3)) == nil; round++ {
			if blockers, err := x.blockers(ctx, source); err == nil {
				waitsFor = abbreviate(blockers, "; ")
			}
			if waitsFor != "" && round%5 == 0 && !x.asJSON() {
				x.note("weir: the replication slot waits for open transactions at the source: %s", waitsFor)
			}
		}
		last <- waitsFor
	}()
	return func(err error) error {
		cancel()
		waitsFor := <-last
		if err == nil || waitsFor == "" || isRejected(err) {
			return err
		}
		e := classify(err)
		return saying(*e, advice.With(e.Parts().Summary, "end them, or raise --timeout").
			Because("the replication slot waits for these transactions at the source: %s", waitsFor))
	}
}

func (x *call) blockers(ctx context.Context, source string) ([]string, error) {
	resp, err := weirv1.NewSourcesClient(x.api).ListBlockers(ctx, &weirv1.ListBlockersRequest{Source: source})
	if !cannotInspect(err) {
		return resp.GetBlockers(), err
	}
	result, err := runLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_BLOCKERS, Source: source})
	return result.GetBlockers(), err
}

// noteNewTables says which tables will join a PostgreSQL changefeed later.
func (x *call) noteNewTables(ctx context.Context, changefeed string) {
	if x.asJSON() {
		return
	}
	feed, err := x.api.Changefeed(ctx, changefeed, nil)
	if err != nil || !fsm.HasSlot(feed.GetSource()) { // the request has succeeded either way
		return
	}
	joining := show.NewTablesOf(feed)
	switch {
	case len(joining.Include) == 0:
	case !slices.ContainsFunc(joining.Include, tablepattern.IsPattern): // the user has given every name
	case feed.GetPatterns() != nil:
		x.note("weir: new and renamed tables will join the changefeed if they match %s", joining.Text())
	default:
		x.note("weir: new tables of every schema will join the changefeed")
	}
}

// noteOffered lists the source's tables for a changefeed that has none.
func (x *call) noteOffered(ctx context.Context, changefeed, source string) {
	if x.asJSON() {
		return
	}
	tables, err := x.sourceTables(ctx, source)
	if err != nil {
		return
	}
	var names []string
	for _, t := range tables {
		switch name := show.Table(t.GetSchema(), t.GetName()); {
		case t.GetPartitioned():
		case t.GetReason() != "":
			names = append(names, name+" ("+t.GetReason()+")")
		default:
			names = append(names, name)
		}
	}
	x.note("weir: the source offers: %s; add tables with: weir table add %s --table NAME, or all with --table '*.*'",
		cmp.Or(abbreviate(names, ", "), "no table yet"), shellword.Quote(changefeed))
}

// cannotInspect reports whether the cluster lacks the agents or the method for a query, which the CLI then runs itself.
func cannotInspect(err error) bool {
	return needsFallback(err) || (err != nil && classify(err).Class == client.Fault && classify(err).Facts["node"] == "")
}
