package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/shards"
)

const fleetGroup = 100 // workers and shards of each group

// fleetShape holds the settings of the fleet workload.
type fleetShape struct {
	workers, perConnection, elections int
	tls, failsafe                     bool
}

func (s *fleetShape) addFlags() {
	flag.IntVar(&s.workers, "workers", 10_000, "workers in the fleet workload")
	flag.IntVar(&s.perConnection, "per-connection", 10, "workers that share a connection in the fleet workload")
	flag.IntVar(&s.elections, "elections", 1, "how often the fleet workload kills the leader")
	flag.BoolVar(&s.tls, "tls", false, "use mutual TLS in the fleet workload")
	flag.BoolVar(&s.failsafe, "failsafe", false, "turn on failsafe mode in the fleet workload")
}

func (s *fleetShape) validate(workloads string) error {
	if s.workers <= 0 || s.workers%fleetGroup != 0 || s.perConnection <= 0 {
		return fmt.Errorf("-workers must be a positive multiple of %d, and -per-connection must be positive", fleetGroup)
	}
	if (s.tls || s.failsafe) && workloads != "fleet" {
		return errors.New("-tls and -failsafe need -only fleet")
	}
	return nil
}

func (s *fleetShape) groups() int { return s.workers / fleetGroup }

// figure adds the settings to the name of a figure.
func (s *fleetShape) figure(name string) string {
	name = fmt.Sprintf("%s with %d workers, %d per connection", name, s.workers, s.perConnection)
	if s.tls {
		name += ", TLS"
	}
	if s.failsafe {
		name += ", failsafe"
	}
	return name
}

// streaming says how etcd's workers renew their leases, as the end of a figure's name. Each of Weir's workers has a stream of its own.
// So has each of etcd's if it is a process, but those that share a client also share its stream.
type streaming string

const (
	streamPerWorker     streaming = ""
	streamPerConnection streaming = ", against shared streams"
)

func (s *fleetShape) streamings() []streaming {
	if s.perConnection == 1 {
		return []streaming{streamPerWorker}
	}
	return []streaming{streamPerWorker, streamPerConnection}
}

// tokenStore stands for the database of workers in failsafe mode.
type tokenStore struct {
	mu     sync.Mutex
	tokens map[[2]string]uint64 // by group and shard
}

func (t *tokenStore) failsafe(group string) shards.Failsafe {
	return shards.Failsafe{
		Limit:   time.Hour,
		Claim:   func(_ context.Context, s *shards.Shard) error { return t.check(group, s, true) },
		Confirm: func(_ context.Context, s *shards.Shard) error { return t.check(group, s, false) },
	}
}

func (t *tokenStore) check(group string, s *shards.Shard, claim bool) error {
	key := [2]string{group, s.Name()}
	t.mu.Lock()
	defer t.mu.Unlock()
	if claim {
		t.tokens[key] = max(t.tokens[key], s.Token())
	}
	if t.tokens[key] != s.Token() {
		return shards.ErrNotOwner
	}
	return nil
}
