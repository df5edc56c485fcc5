package changefeed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/sink/mysql"
	"github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

const (
	reasonSinkInUse    = "SINK_IN_USE"
	reasonUnknownClaim = "UNKNOWN_CLAIM"

	claimPoll = 250 * time.Millisecond
)

// SinkGroup has the subcommands of weir sink.
type SinkGroup struct {
	call.Connection

	Release sinkRelease `cmd:"" help:"Release the key ranges that a lost or removed changefeed still claims at a sink."`
}

type sinkRelease struct {
	Sink       string        `arg:"" help:"The sink's URI. It is opened from this machine, with this user's credentials."`
	Cluster    string        `required:"" placeholder:"ID" help:"The cluster that SINK_CLAIMED_BY_OTHER names."`
	Changefeed string        `required:"" placeholder:"NAME" help:"The changefeed that SINK_CLAIMED_BY_OTHER names."`
	Force      bool          `help:"Assert that the changefeed is gone, where the connected cluster cannot confirm it."`
	Watch      time.Duration `default:"5s" help:"Reject if the changefeed writes to the sink within this time, which adds to --timeout."`
	DryRun     bool          `help:"Run the checks and count the ranges, without releasing them."`
}

// Run releases a changefeed's claims. That erases their resume positions, so it first checks with the cluster and at the sink that
// the changefeed is gone.
func (c *sinkRelease) Run(x *call.Call) error {
	uri, err := sinkURI("sink", c.Sink)
	if err != nil {
		return err
	}
	if c.Watch < 0 {
		return call.Usage("--watch %s is invalid", c.Watch).Next("use a duration that is not negative, for example 5s")
	}
	if err := x.WithClient(func(ctx context.Context, api *client.Client) error { return c.checkGone(ctx, api, uri) }); err != nil {
		return err
	}
	ctx, cancel := context.WithDeadline(x, x.EndsAt.Add(c.Watch))
	defer cancel()
	var ranges int64
	err = WithFence(uri, func(fence sqltoken.Config) (err error) {
		ranges, err = c.checkIdle(ctx, x, fence.DB)
		if err == nil && !c.DryRun {
			ranges, err = sqltoken.Release(ctx, fence, c.Cluster, c.Changefeed)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case x.AsJSON():
		return x.JSON(map[string]any{"cluster": c.Cluster, "changefeed": c.Changefeed, "ranges": ranges, "dry_run": c.DryRun})
	case c.DryRun:
		return x.PrintLine("would release %s of %s; nothing was changed", call.Count(int(ranges), "range"), c.owner())
	default:
		return x.PrintLine("released %s of %s", call.Count(int(ranges), "range"), c.owner())
	}
}

func (c *sinkRelease) owner() string { return claimOwner(c.Cluster, c.Changefeed) }

func claimOwner(cluster, changefeed string) string {
	return fmt.Sprintf("changefeed %q of cluster %q", changefeed, cluster)
}

func (c *sinkRelease) inUse(why string) *advice.Error {
	return call.CommandError(client.Rejected, reasonSinkInUse, "%s %s", c.owner(), why)
}

// checkGone looks for the changefeed in the connected cluster. Its reads are linearizable even with --stale.
func (c *sinkRelease) checkGone(ctx context.Context, api *client.Client, uri string) error {
	status, err := api.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	doubt, condition := fmt.Sprintf("may still exist: these servers are cluster %q", status.GetCluster()), "it is gone and its agents have stopped"
	if status.GetCluster() == c.Cluster {
		switch feed, err := api.Changefeed(ctx, c.Changefeed, nil); {
		case client.Reason(err) == fsm.UnknownChangefeed.String():
			return nil
		case err != nil:
			return err
		case withoutOptions(feed.GetSink()) == withoutOptions(uri):
			return c.inUse("uses this sink").Next("remove it first with: weir changefeed remove %s", c.Changefeed)
		default:
			doubt, condition = "exists and uses "+feed.GetSink(), "that is a different database"
		}
	}
	if c.Force {
		return nil
	}
	return c.inUse(doubt).Next("if %s, add --force", condition)
}

// checkIdle returns the number of claims, unless one changes while it watches. It cannot tell a changefeed that is paused or has
// nothing to write from one that is gone.
func (c *sinkRelease) checkIdle(ctx context.Context, x *call.Call, db sqltoken.Connector) (int64, error) {
	first, err := readClaims(ctx, db)
	if err != nil {
		return 0, advice.Errorf("the sink's claims cannot be read: %w", err).Next("check the URI and this user's access to it")
	}
	claims, known := first[c.owner()]
	if !known {
		return 0, call.CommandError(client.Rejected, reasonUnknownClaim, "the sink has no claim of %s", c.owner()).
			Because("its claims belong to %s", strings.Join(slices.Sorted(maps.Keys(first)), ", "))
	}
	defer x.WhileWorking("watching the sink for writes")()
	for end := time.Now().Add(c.Watch); len(claims) > 0 && time.Now().Before(end); {
		_ = clock.Sleep(ctx, clock.SystemTimers{}, min(claimPoll, c.Watch)) // the read reports the context's error
		now, err := readClaims(ctx, db)
		if err != nil {
			return 0, advice.Errorf("the sink's claims cannot be watched: %w", err).
				Next("check the connection, and repeat the command")
		}
		if !slices.Equal(claims, now[c.owner()]) {
			return 0, c.inUse("is still writing to this sink").Next("remove it from its cluster, or stop its agents")
		}
	}
	return int64(len(claims)), nil
}

// claim holds the columns of a fence row that change when its owner claims or writes.
type claim struct{ epoch, number, resumeTS, resumeStage string }

// readClaims returns the unreleased claims by owner. An owner whose claims are all released has an empty entry.
func readClaims(ctx context.Context, db sqltoken.Connector) (_ map[string][]claim, err error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	const query = "SELECT cluster, changefeed, released, epoch, claim, resume_ts, resume_stage FROM " + sqltoken.FenceTable +
		" ORDER BY table_name, start_key"
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	claims := map[string][]claim{}
	for rows.Next() {
		var cluster, changefeed string
		var released bool
		var c claim
		if err := rows.Scan(&cluster, &changefeed, &released, &c.epoch, &c.number, &c.resumeTS, &c.resumeStage); err != nil {
			return nil, err
		}
		owner := claimOwner(cluster, changefeed)
		held := claims[owner]
		if !released {
			held = append(held, c)
		}
		claims[owner] = held
	}
	return claims, rows.Err()
}

// WithFence opens the fence table of a URI that sinkURI has accepted.
func WithFence(uri string, use func(sqltoken.Config) error) (err error) {
	var sink interface {
		WithFence(uri string, use func(sqltoken.Config) error) error
	}
	switch session.SchemeOf(uri) {
	case postgres.Scheme:
		sink, err = postgres.New(postgres.Config{})
	case mysql.Scheme:
		sink, err = mysql.New(mysql.Config{})
	default:
		sink, err = sqlite.New(sqlite.Config{})
	}
	if err != nil {
		return err
	}
	return sink.WithFence(uri, use)
}
