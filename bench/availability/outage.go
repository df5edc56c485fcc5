package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/link"
)

// measureOutage closes the relay between the workers and PostgreSQL. That breaks their connections and refuses new ones, as a
// stopped server does, and the outage has an exact end.
func measureOutage(ctx context.Context, b *bench) (results []result, err error) {
	server, err := database.Start(ctx, database.PostgreSQL)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	direct, err := createDatabase(ctx, server, "CREATE TABLE steps (shard text)")
	if err != nil {
		return nil, err
	}
	relay, err := link.New(direct.Address())
	if err != nil {
		return nil, err
	}
	defer func() { _ = relay.Close() }() // it is already closed if the row fails during the outage
	relayed, address := direct, relay.Address()
	relayed.Port = relay.Port()
	groups := []*group{
		{name: "returning", shards: 12, workers: 3, application: application{Database: relayed.URL()}},
		{name: "polling", shards: 12, workers: 3, application: application{Database: relayed.URL(), Poll: true}},
	}
	err = b.withCluster(ctx, "outage", groups, func() error {
		if err := warm(ctx, groups...); err != nil {
			return err
		}
		if err := relay.Close(); err != nil {
			return err
		}
		outage := interval{From: now()}
		sleep(ctx, b.duration/5)
		reopened, err := link.Listen(address, direct.Address())
		if err != nil {
			return err
		}
		relay, outage.To = reopened, now()
		for _, g := range groups {
			more, err := g.afterOutage(ctx, outage)
			if err != nil {
				return err
			}
			results = append(results, more...)
		}
		return nil
	})
	return results, err
}

func createDatabase(ctx context.Context, server *database.Server, schema string) (database.Database, error) {
	created, err := server.Create(ctx, "bench")
	if err != nil {
		return created, err
	}
	db, err := created.Open()
	if err != nil {
		return created, err
	}
	_, err = db.ExecContext(ctx, schema)
	return created, errors.Join(err, db.Close())
}

// afterOutage measures the recovery, and the balance over half the outage's length from the target for that recovery on.
func (g *group) afterOutage(ctx context.Context, outage interval) ([]result, error) {
	const target = 5 * time.Second
	took, err := g.recovery(ctx, outage.To, nil)
	if err != nil {
		return nil, err
	}
	for shard, step := range g.resumed(outage.From+time.Second, nil) {
		if step.To < outage.To {
			return nil, fmt.Errorf("shard %s of group %s has worked during the outage", shard, g.name)
		}
	}
	span := interval{From: outage.To + target, To: outage.To + target + outage.Length()/2}
	sleep(ctx, span.To-now())
	m, err := g.measure(ctx, span)
	handler := "a handler that returns its errors"
	if g.Poll {
		handler = "`shardsql.Poll`"
	}
	situation := fmt.Sprintf("a database outage of %.0f s, with %s", outage.Length().Seconds(), handler)
	return []result{within(situation, "all shards work again after", took, target), balanced(situation, g, m.Imbalance)}, err
}
