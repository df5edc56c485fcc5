package cli

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/feeduri"
	"github.com/weir-project/weir/internal/shellword"
)

// recopy resumes a changefeed at a new replication slot, with a new copy of every table.
func (c *changefeedResume) recopy(x *call) error {
	if c.From != "" {
		return usage("--recopy starts at a new replication slot; omit --from")
	}
	header, err := x.header(c.Mutation)
	if err != nil {
		return err
	}
	req := &weirv1.ResumeChangefeedRequest{Header: header, Name: c.Name, Recopy: true}
	return x.mutateAtLevel4(c.Mutation, req, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := weirv1.NewChangefeedsClient(conn).ResumeChangefeed(ctx, req)
		if err != nil {
			return err
		}
		defer x.noteMissedTables(ctx, c.Name)
		return x.printDone(r.GetHeader(), Done{Changefeed: c.Name, Run: r.GetRun()},
			"changefeed %s is resumed in run %d, and copies all tables again; wait for that with: weir changefeed wait %s",
			c.Name, r.GetRun(), shellword.Quote(c.Name))
	})
}

// noteMissedTables lists the tables that may have been created in the WAL that the changefeed could not read. They are not
// added, because the user may as well have left them out on purpose.
func (x *call) noteMissedTables(ctx context.Context, changefeed string) {
	if x.asJSON() {
		return
	}
	switch names, err := x.missedTables(ctx, changefeed); {
	case err != nil:
		x.note("weir: the source's tables could not be listed; add those that were created meanwhile with: weir table add")
	case len(names) > 0:
		x.note("weir: these tables of the source are not replicated: %s; add those that you need with: weir table add %s --table NAME",
			abbreviate(names, ", "), shellword.Quote(changefeed))
	}
}

func (x *call) missedTables(ctx context.Context, changefeed string) (names []string, err error) {
	feed, err := x.api.Changefeed(ctx, changefeed, nil)
	if err != nil {
		return nil, err
	}
	tables, err := x.api.Tables(ctx, changefeed, nil)
	if err != nil {
		return nil, err
	}
	replicated := map[fsm.TableRef]bool{}
	for _, t := range tables {
		replicated[fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}] = true
	}
	offered, err := weirv1.NewSourcesClient(x.api).ListSourceTables(ctx, &weirv1.ListSourceTablesRequest{Source: feed.GetSource()})
	for _, t := range offered.GetTables() {
		ref := fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}
		ordinary := !t.GetPartitioned() && !strings.HasPrefix(ref.Name, "weir_")
		if ordinary && !replicated[ref] && feeduri.WouldJoin(feed.GetSource(), feed.GetPatterns(), ref) {
			names = append(names, show.Table(ref.Schema, ref.Name))
		}
	}
	return names, err
}
