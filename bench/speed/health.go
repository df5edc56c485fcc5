package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/leader/grouphealth"
	"github.com/weir-project/weir/shards"
)

// weirStatus compares the leader's CPU time for weir status with that for ListGroups, which evaluates the group's health once.
func weirStatus(ctx context.Context, b *bench) error {
	return b.withGroup(ctx, "bench", func(w *weirCluster) error {
		if err := w.addShards(ctx, b.size); err != nil {
			return err
		}
		if err := retry(ctx, "find the leader", w.findLeader); err != nil {
			return err
		}
		if err := w.runStatus(ctx); err != nil { // a warm-up, in which the leader also finishes its work on the new shards
			return err
		}
		return w.compareStatus(ctx)
	})
}

func (w *weirCluster) compareStatus(ctx context.Context) error {
	const target = 1.1 // one evaluation, and the command's other requests
	evaluation, err := w.leaderCPU(ctx, w.listGroups)
	if err != nil {
		return err
	}
	status, err := w.leaderCPU(ctx, w.runStatus)
	if err != nil {
		return err
	}
	w.record(cost("status: leader CPU for one evaluation of "+humanize.Comma(int64(w.size))+" shards", "ms", 0), milliseconds(evaluation))
	w.record(cost("status: leader CPU for weir status", "ms", 0), milliseconds(status))
	w.record(cost("status: the same against one evaluation", "times", target), float64(status)/float64(evaluation))
	return nil
}

// leaderCPU returns the mean cost of a request that is repeated. The leader collects garbage about once in two evaluations, so if two
// kinds of request took turns, one of them would pay for all collections.
func (w *weirCluster) leaderCPU(ctx context.Context, request func(context.Context) error) (time.Duration, error) {
	const repeats = 6
	began := cpuTime(w.processes[w.leader])
	for range repeats {
		if err := request(ctx); err != nil {
			return 0, err
		}
	}
	return (cpuTime(w.processes[w.leader]) - began) / repeats, nil
}

func (w *weirCluster) listGroups(ctx context.Context) error {
	_, err := weirv1.NewGroupsClient(w.conn(0)).ListGroups(ctx, &weirv1.ListGroupsRequest{})
	return err
}

func (w *weirCluster) runStatus(ctx context.Context) error {
	output, err := exec.CommandContext(ctx, w.weir, "status", "--servers", strings.Join(w.addresses, ","), "--timeout", "1m").CombinedOutput()
	if err != nil {
		return fmt.Errorf("weir status: %w: %s", err, output)
	}
	return nil
}

const (
	lagsPerWorker = 2500
	// documentedUnknown is the limit that docs/reference/thresholds.md gives for lagsPerWorker.
	documentedUnknown = 2 * time.Second
)

// weirElectionHealth kills the leader, and measures how long its successor reports a group's health as unknown. The group has a count,
// because health does not wait for the lags of named shards that were added recently.
func weirElectionHealth(ctx context.Context, b *bench) error {
	const workers = 4
	return b.withFleet(ctx, func(ctx context.Context, f *fleet) error {
		f.lag = shards.Lag{Measure: randomLags, Limit: time.Hour}
		for range workers {
			f.start(ctx, new(shards.Process), "bench", workers*lagsPerWorker)
		}
		if err := f.awaitOwned(ctx, workers*lagsPerWorker); err != nil {
			return err
		}
		if err := f.awaitQuiet(ctx); err != nil {
			return err
		}
		if err := retry(ctx, "wait for the first lags", func(ctx context.Context) error { return requireHealthy(ctx, f.conn(0)) }); err != nil {
			return err
		}
		stops := f.stops.Load()
		successor, err := f.replaceLeader(ctx)
		if err != nil {
			return err
		}
		elected := time.Now()
		if err := retry(ctx, "wait for the lags again", func(ctx context.Context) error { return requireHealthy(ctx, successor) }); err != nil {
			return err
		}
		unknown := time.Since(elected)
		if stopped := f.stops.Load() - stops; stopped > 0 {
			return fmt.Errorf("the election has stopped %d handlers", stopped)
		}
		f.record(cost("health unknown after an election, with 2,500 lags on each worker", "s", documentedUnknown.Seconds()), unknown.Seconds())
		f.record(cost("health unknown: the same against the documented 2 s", "times", 1), float64(unknown)/float64(documentedUnknown))
		return nil
	})
}

func requireHealthy(ctx context.Context, leader *grpc.ClientConn) error {
	resp, err := weirv1.NewGroupsClient(leader).GetGroup(ctx, &weirv1.GetGroupRequest{Name: "bench"})
	if health := grouphealth.State(resp.GetGroup().GetHealth()); err == nil && health != grouphealth.OK {
		return fmt.Errorf("the group's health is %s", health)
	}
	return err
}

// replaceLeader kills the leader, and returns a connection to its successor as soon as that has been elected.
func (w *weirCluster) replaceLeader(ctx context.Context) (successor *grpc.ClientConn, _ error) {
	var followers []*grpc.ClientConn
	for i := 1; i < servers; i++ {
		conn, err := dial(w.addresses[(w.leader+i)%servers])
		if err != nil {
			return nil, err
		}
		followers, w.conns = append(followers, conn), append(w.conns, conn)
	}
	_ = w.processes[w.leader].Signal(os.Kill)
	err := retry(ctx, "wait for an election", func(ctx context.Context) error {
		for _, conn := range followers {
			status, err := weirv1.NewClusterClient(conn).GetServerStatus(ctx, &weirv1.GetServerStatusRequest{})
			if err == nil && status.GetRole() == weirv1.Role_ROLE_LEADER {
				successor = conn
				return nil
			}
		}
		return errors.New("no server leads")
	})
	return successor, err
}
