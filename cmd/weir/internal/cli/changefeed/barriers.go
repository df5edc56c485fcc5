package changefeed

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
)

// BarrierGroup has the subcommands of weir barrier.
type BarrierGroup struct {
	call.Connection

	List    barrierList    `cmd:"" help:"List open or ended barriers."`
	Get     barrierGet     `cmd:"" help:"Show a barrier, its writer and the dispatchers it is waiting for."`
	Explain barrierExplain `cmd:"" help:"Explain a barrier's history and what it is waiting for."`
	Decide  barrierDecide  `cmd:"" help:"Resolve a barrier whose write outcome is unknown, or skip a sync point."`
}

type barrierList struct {
	Changefeed string `placeholder:"NAME" help:"Filter by changefeed."`
	Ended      bool   `help:"List recently ended barriers, newest first."`
	Limit      int    `default:"100" help:"Maximum number of rows; 0 is unlimited."`
}

// Run lists barriers.
func (c *barrierList) Run(x *call.Call) error {
	none := "no open barriers; list ended ones with: weir barrier list --ended"
	if c.Ended {
		none = "no ended barriers are retained"
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		filter := &weirv1.ListBarriersRequest{Read: x.Read(), Changefeed: c.Changefeed, Ended: c.Ended}
		all, more, err := call.Collect(api.Barriers(ctx, filter), c.Limit)
		if err != nil {
			return err
		}
		rows := show.Rows(all, show.BarrierRow)
		g := show.NewGrid("CHANGEFEED", "RUN", "AT", "AFFECTS", "STATE", "WAITS FOR", "OPENED AT")
		for i := range rows {
			row := &rows[i]
			g.Add(row.Changefeed, call.Number(row.Run), row.At, row.Concerns(), row.State(), row.WaitsFor, show.Entry(row.OpenedAt))
		}
		return x.PrintList("barriers", rows, more, g, none)
	})
}

// barrierName holds the arguments that identify a barrier.
type barrierName struct {
	Changefeed string `arg:"" help:"Name of the changefeed."`
	Position   string `arg:"" help:"Position of the barrier: TS/ddl, or TS for a sync point."`
	InRun      uint64 `name:"run" placeholder:"RUN" help:"The changefeed's run. Default: the current run."`
}

func (n *barrierName) at() (*weirv1.Position, error) {
	at, err := call.ParsePosition("position", n.Position)
	if err != nil {
		return nil, err
	}
	if at.Stage != fsm.StageDDL && at.Stage != fsm.StageSyncPoint {
		return nil, call.Usage("%s is not a barrier position", n.Position).Next("use TS/ddl, or TS for a sync point")
	}
	return position.Encode(at), nil
}

type barrierGet struct {
	barrierName

	Missing uint32 `default:"20" help:"Maximum number of missing dispatchers to list."`
}

// Run shows one barrier.
func (c *barrierGet) Run(x *call.Call) error {
	at, err := c.at()
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		b, err := api.Barrier(ctx, &weirv1.GetBarrierRequest{
			Read: x.Read(), Changefeed: c.Changefeed, Run: c.InRun, At: at, Missing: c.Missing, Record: true,
		})
		if err != nil {
			return err
		}
		row := show.BarrierRow(b)
		if x.AsJSON() {
			return x.JSON(row)
		}
		if err := x.PrintFacts(barrierFacts(&row)); err != nil {
			return err
		}
		return cmp.Or(x.PrintRecord(row.Record, false), printMissing(x, &row))
	})
}

func barrierFacts(b *show.Barrier) [][2]string {
	pairs := [][2]string{
		{"barrier", fmt.Sprintf("of changefeed %s at %s, run %d", b.Changefeed, b.At, b.Run)},
		{"affects", b.Concerns()},
		{"statement", b.Statement},
		{"state", b.State()},
		{"waits for", b.WaitsFor},
		{"opened at", show.Entry(b.OpenedAt)},
	}
	if b.Permission != 0 {
		pairs = append(pairs, [2]string{"write permission", fmt.Sprintf("number %d, to dispatcher %d on node %s under epoch %s at %s",
			b.Permission, b.Writer, show.Dash(b.WriterNode), b.WriterEpoch, show.Entry(b.GrantedAt))})
	}
	for _, list := range []struct {
		name   string
		tables []string
	}{{"drops", b.Drop}, {"adds", b.Add}, {"renames", b.Rename}} {
		for _, t := range list.tables {
			pairs = append(pairs, [2]string{list.name, t})
		}
	}
	pairs = append(pairs, call.PresentFacts([][2]string{
		{"last report", b.LastWord},
		{"written at", show.Entry(b.WrittenAt)},
		{"ended at", show.Entry(b.EndedAt)},
		{"notes", b.Notes},
	}...)...)
	if b.Members != 0 {
		pairs = append(pairs, [2]string{
			"dispatchers", fmt.Sprintf("%d, of which %d have not reached it and %d have not passed it", b.Members, b.Behind, b.Unpassed),
		})
	}
	return pairs
}

// printMissing prints the dispatchers that a barrier is waiting for.
func printMissing(x *call.Call, b *show.Barrier) error {
	if len(b.Missing) == 0 {
		return nil
	}
	if err := x.PrintLine(""); err != nil {
		return err
	}
	g := show.NewGrid("MISSING", "TABLE", "KEYS", "PHASE", "NODE", "POSITION", "OPERATOR")
	for _, m := range b.Missing {
		g.Add(call.Number(m.Dispatcher), show.TableLabel(m.Table), m.Keys, m.Phase, m.Node, m.Position, m.Operator)
	}
	if b.MissingMore {
		x.Note("weir: showing the first %d; raise --missing to see more", len(b.Missing))
	}
	return x.Table(g, "")
}

type barrierExplain struct{ barrierName }

// Run explains a barrier.
func (c *barrierExplain) Run(x *call.Call) error {
	at, err := c.at()
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		e, err := api.ExplainBarrier(ctx, &weirv1.ExplainBarrierRequest{Read: x.Read(), Changefeed: c.Changefeed, Run: c.InRun, At: at})
		if err != nil {
			return err
		}
		return cluster.PrintExplanation(x, new(show.ExplanationRow(e)))
	})
}

type barrierDecide struct {
	call.Mutation
	barrierName

	As         string `enum:",written,write-again,skip" default:"" help:"Decision: written (applied at the sink), write-again (not applied, or safe to repeat) or skip (sync points only)."`
	Permission uint64 `placeholder:"NUMBER" help:"Reject unless this is the latest write permission; see weir barrier get."`
}

// Run records the user's decision on a barrier.
func (c *barrierDecide) Run(x *call.Call) error {
	at, err := c.at()
	if err != nil {
		return err
	}
	if c.As == "" {
		return call.Usage("--as is required").
			Next("check the sink and weir barrier get %s %s, then add --as written (applied at the sink), "+
				"--as write-again (not applied, or safe to repeat) or --as skip (an unneeded sync point)",
				c.Changefeed, c.Position)
	}
	header, err := x.Header(c.Mutation)
	if err != nil {
		return err
	}
	decision := map[string]weirv1.BarrierDecision{
		"written": weirv1.BarrierDecision_BARRIER_DECISION_WRITTEN, "write-again": weirv1.BarrierDecision_BARRIER_DECISION_WRITE_AGAIN,
		"skip": weirv1.BarrierDecision_BARRIER_DECISION_SKIP,
	}[c.As]
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		req := &weirv1.DecideBarrierRequest{
			Header: header, Changefeed: c.Changefeed, Run: c.InRun, At: at, Permission: c.Permission, Decision: decision,
		}
		if err := c.readPermission(ctx, x, req); err != nil {
			return err
		}
		return x.MutateWith(ctx, api, c.Mutation, req, func(ctx context.Context) error {
			r, err := weirv1.NewBarriersClient(x.API).DecideBarrier(ctx, req)
			if err != nil {
				return err
			}
			return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Changefeed},
				"the barrier of changefeed %s at %s is decided: %s; check its progress with: weir barrier get %s %s",
				c.Changefeed, c.Position, c.As, c.Changefeed, c.Position)
		})
	})
}

// readPermission gives the request the barrier's current write permission, unless the user has named one.
func (c *barrierDecide) readPermission(ctx context.Context, x *call.Call, req *weirv1.DecideBarrierRequest) error {
	if x.Sent.Repeated() || c.Permission != 0 {
		return nil
	}
	b, err := x.API.Barrier(ctx, &weirv1.GetBarrierRequest{
		Read: x.Read(), Changefeed: c.Changefeed, Run: c.InRun, At: req.GetAt(), Missing: 1,
	})
	if err != nil && call.Classify(err).Class == client.Rejected && x.Sent.CachesRejections() {
		req.Permission = math.MaxUint64 // matches no barrier that has opened since
		return nil
	}
	req.Permission = b.GetPermission()
	return err
}
