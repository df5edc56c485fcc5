package cluster

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

const (
	// leaderPatience is how long weir status waits for a leader before it reads a stale state. It outlasts an ordinary election.
	leaderPatience = 2 * time.Second
	// StatusConcerns bounds the concerns in JSON output, and statusRows each list in text output.
	StatusConcerns = 1000
	statusRows     = 5
)

// StatusCmd is the command weir status.
type StatusCmd struct {
	call.Connection
}

// Run summarizes the cluster. It succeeds whenever a server has responded, whatever the cluster's health.
func (c *StatusCmd) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		if !c.Stale {
			probe, cancel := context.WithTimeout(ctx, min(leaderPatience, c.Timeout/2))
			defer cancel()
			_, err := api.Status(probe, false, x.Read())
			if err != nil && call.Classify(err).Class != client.NotProposed {
				return err
			}
			c.Stale = err != nil
		}
		summary, err := readStatus(ctx, api, x.Read())
		if err != nil {
			return err
		}
		if x.AsJSON() {
			return x.JSON(summary)
		}
		return printStatus(x, summary)
	})
}

// readStatus makes its calls concurrently, because each may have to wait for a server that is down.
func readStatus(ctx context.Context, api *client.Client, read *weirv1.ReadOptions) (*show.Status, error) {
	var (
		in    show.StatusInput
		errs  [5]error
		calls sync.WaitGroup
	)
	calls.Go(func() { in.Cluster, errs[0] = api.Status(ctx, true, read) })
	calls.Go(func() { in.Changefeeds, errs[1] = changefeedsWithCopies(ctx, api, read) })
	calls.Go(func() { in.Agents, errs[2] = api.Nodes(ctx, read) })
	calls.Go(func() {
		in.Concerns, errs[3] = api.Concerns(ctx, &weirv1.ListConcernsRequest{Read: read, Limit: StatusConcerns})
	})
	calls.Go(func() { in.Groups, errs[4] = api.Groups(ctx, read) })
	calls.Wait()
	if err := cmp.Or(errs[:]...); err != nil {
		return nil, err
	}
	return show.StatusOf(&in), nil
}

// changefeedsWithCopies lists the changefeeds. A list only counts copies, so the first few changefeeds that have any are read again.
func changefeedsWithCopies(ctx context.Context, api *client.Client, read *weirv1.ReadOptions) ([]*weirv1.Changefeed, error) {
	feeds, err := api.Changefeeds(ctx, read)
	left := statusRows
	for i, feed := range feeds {
		if feed.GetHealth().GetCopyCount() == 0 || left == 0 {
			continue
		}
		left--
		switch detailed, err := api.Changefeed(ctx, feed.GetName(), read); {
		case err == nil:
			feeds[i] = detailed
		case !call.IsRejected(err): // it may have been removed meanwhile
			return nil, err
		}
	}
	return feeds, err
}

func printStatus(x *call.Call, s *show.Status) error {
	for i, section := range s.Sections(statusRows) {
		if i > 0 {
			section = append([]string{""}, section...)
		}
		if err := x.PrintLines(section, ""); err != nil {
			return err
		}
	}
	return nil
}
