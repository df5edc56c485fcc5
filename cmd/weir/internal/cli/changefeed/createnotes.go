package changefeed

import (
	"cmp"
	"context"
	"slices"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// noteNewTables says which tables will join a PostgreSQL changefeed later.
func noteNewTables(ctx context.Context, x *call.Call, changefeed string) {
	if x.AsJSON() {
		return
	}
	feed, err := x.API.Changefeed(ctx, changefeed, nil)
	if err != nil || !fsm.HasSlot(feed.GetSource()) { // the request has succeeded either way
		return
	}
	joining := show.NewTablesOf(feed)
	switch {
	case len(joining.Include) == 0:
	case !slices.ContainsFunc(joining.Include, tablepattern.IsPattern): // the user has given every name
	case feed.GetPatterns() != nil:
		x.Note("weir: new and renamed tables will join the changefeed if they match %s", joining.Text())
	default:
		x.Note("weir: new tables of every schema will join the changefeed")
	}
}

// noteOffered lists the source's tables for a changefeed that has none.
func noteOffered(ctx context.Context, x *call.Call, changefeed, source string) {
	if x.AsJSON() {
		return
	}
	tables, err := sourceTables(ctx, x, source)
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
	x.Note("weir: the source offers: %s; add tables with: weir table add %s --table NAME, or all with --table '*.*'",
		cmp.Or(call.Abbreviate(names, ", "), "no table yet"), shellword.Quote(changefeed))
}
