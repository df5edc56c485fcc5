package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
)

const (
	failsafeSetting = "FAILSAFE_LIMIT=1h"
	failsafeWorkers = 3
	// rateWindow is the time over which a rate is taken. A stall of a twentieth of it can miss the target.
	rateWindow = 10 * time.Second
	// afterReturn exceeds the time in which the servers would expire a worker, and start its shards elsewhere.
	afterReturn = 40 * time.Second
)

// survivor is an example that has to work through the loss of all servers.
type survivor struct {
	name      string
	database  database.Database
	completed func() int

	// totals has one reading of completed per second.
	totals []reading
	tokens map[string]int64 // by shard, before the outage
}

type reading struct {
	at    time.Duration
	total int
}

// measureFailsafe kills all servers under the outbox relay and the tally service, both in failsafe mode.
func measureFailsafe(ctx context.Context, shared *bench) (results []result, err error) {
	b := *shared
	b.dir = filepath.Join(shared.dir, "failsafe")
	if err := os.Mkdir(b.dir, 0o700); err != nil {
		return nil, err
	}
	server, err := database.Start(ctx, database.PostgreSQL)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	tally := &deployment{bench: &b, example: tallyExample, program: filepath.Join(b.dir, "tally"), env: []string{failsafeSetting}}
	if err := tally.install(ctx, server); err != nil {
		return nil, err
	}
	relay, err := newOutbox(ctx, b.dir, tally.database)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, relay.close()) }()
	c, err := cluster.New(cluster.Config{Dir: b.dir, Binary: b.weir, Servers: 3, Agents: failsafeWorkers, Group: "outbox", Worker: relay.command})
	if err != nil {
		return nil, err
	}
	defer c.Stop(time.Second)
	tally.servers = strings.Join(c.Addresses(), ",")
	defer func() { err = errors.Join(err, tally.scaleTo(ctx, 0)) }()
	if err := errors.Join(c.Start(), tally.scaleTo(ctx, failsafeWorkers)); err != nil {
		return nil, err
	}
	votes := newVoting(tally)
	survivors := []*survivor{
		{name: "outbox", database: tally.database, completed: relay.delivered},
		{name: "tally", database: tally.database, completed: votes.succeeded},
	}
	err = votes.during(ctx, func(ctx context.Context) error {
		return relay.during(ctx, func() error { return b.loseServers(ctx, c, survivors) })
	})
	if err != nil {
		return nil, err
	}
	voted, err := votes.results(ctx)
	if err != nil {
		return nil, err
	}
	ofOutbox, outboxErr := survivors[0].results(ctx, c, b.duration, relay.result())
	ofTally, err := survivors[1].results(ctx, c, b.duration, voted...)
	return append(ofOutbox, ofTally...), errors.Join(outboxErr, err)
}

func (v *voting) succeeded() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.latencies) - v.failed
}

// loseServers takes readings for one window before the outage, during it, and after it.
func (b *bench) loseServers(ctx context.Context, c *cluster.Cluster, survivors []*survivor) (err error) {
	observe := func(d time.Duration) {
		for end := now() + d; now() < end && ctx.Err() == nil; {
			for _, s := range survivors {
				s.totals = append(s.totals, reading{now(), s.completed()})
			}
			sleep(ctx, time.Second)
		}
	}
	sleep(ctx, serviceSettle)
	for settled := false; !settled; {
		settled, err = hasSettled(ctx, c, survivors)
		if err != nil {
			return err
		}
		if !settled {
			for _, s := range survivors {
				s.totals = nil
			}
			sleep(ctx, balancingPause-rateWindow)
			observe(rateWindow + 2*time.Second)
		}
	}
	for _, p := range c.Servers {
		if _, err := p.Kill(); err != nil {
			return err
		}
	}
	observe(b.duration)
	for _, p := range c.Servers {
		if err := p.Start(); err != nil {
			return err
		}
	}
	observe(afterReturn)
	return requireRunning(ctx, c, survivors)
}

// balancingPause is the longest pause between two moves while a group is being balanced: a shard's cooldown, and the scheduler's rest.
const balancingPause = 40 * time.Second

// hasSettled reads the tokens, and reports whether no shard has moved since the last call. The first balancing of the groups would otherwise
// continue after the outage, and be blamed on it.
func hasSettled(ctx context.Context, c *cluster.Cluster, survivors []*survivor) (bool, error) {
	settled := true
	for _, s := range survivors {
		tokens, err := s.readTokens(ctx)
		if err != nil {
			return false, err
		}
		settled = settled && maps.Equal(tokens, s.tokens)
		s.tokens = tokens
	}
	moving, err := isMoving(ctx, c)
	return settled && !moving, err
}

// isMoving reports whether an operator is open.
func isMoving(ctx context.Context, c *cluster.Cluster) (bool, error) {
	api, err := client.New(client.Config{Addresses: c.Addresses()})
	if err != nil {
		return false, err
	}
	defer api.Close()
	open, err := weirv1.NewOperatorsClient(api).ListOperators(ctx, &weirv1.ListOperatorsRequest{IncludeGroups: true})
	return len(open.GetOperators()) > 0, err
}

// requireRunning shows that the workers have found the servers again. Their work alone would look the same if they had not.
func requireRunning(ctx context.Context, c *cluster.Cluster, survivors []*survivor) error {
	for _, s := range survivors {
		out, err := exec.CommandContext(ctx, c.Binary(), "group", "get", s.name, "-o", "json", "--servers", strings.Join(c.Addresses(), ",")).Output()
		var shown struct {
			Running int `json:"running"`
			Workers int `json:"workers"`
		}
		if err := errors.Join(err, json.Unmarshal(out, &shown)); err != nil {
			return fmt.Errorf("show the group %s: %w", s.name, err)
		}
		if shown.Running != len(s.tokens) || shown.Workers != failsafeWorkers {
			return fmt.Errorf("the group %s has not recovered: %s", s.name, out)
		}
	}
	return nil
}

// readTokens reads the fence's owner rows. In failsafe mode, every start of a handler changes one.
func (s *survivor) readTokens(ctx context.Context) (tokens map[string]int64, err error) {
	db, err := s.database.Open()
	if err != nil {
		return nil, err
	}
	var text []byte
	err = db.QueryRowContext(ctx, "SELECT json_object_agg(table_name, epoch) FROM weir_shard_fence WHERE table_name LIKE $1", s.name+"/%").Scan(&text)
	err = errors.Join(err, json.Unmarshal(text, &tokens), db.Close())
	return tokens, err
}

// rates returns the rate per second of the first window, and the lowest of all windows.
func rates(totals []reading) (normal, lowest float64) {
	const span = int(rateWindow / time.Second)
	from := func(i int) float64 {
		return float64(totals[i+span].total-totals[i].total) / (totals[i+span].at - totals[i].at).Seconds()
	}
	lowest = math.Inf(1)
	for i := range len(totals) - span {
		lowest = min(lowest, from(i))
	}
	return from(0), lowest
}

func (s *survivor) results(ctx context.Context, c *cluster.Cluster, outage time.Duration, results ...result) ([]result, error) {
	restarts, err := s.restarts(ctx, c)
	results = append(results, restarts...)
	normal, lowest := rates(s.totals)
	results = append(results,
		worked("", fmt.Sprintf("lowest rate over %.0f s, against %.0f a second before", rateWindow.Seconds(), normal), lowest/normal, 0.95),
	)
	for i := range results {
		results[i].situation = fmt.Sprintf("%s in failsafe mode, without servers for %.0f s", s.name, outage.Seconds())
	}
	return results, err
}
