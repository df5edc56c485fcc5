package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	if err := start(os.Args[1:]); err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "election:", err)
		os.Exit(1)
	}
}

func start(args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(args) > 0 {
		switch args[0] {
		case "server":
			return serve(args[1:])
		case "agent":
			return work(ctx, args[1:])
		}
	}
	return compare(ctx, args)
}

// Environment variables that the harness sets for its processes.
const (
	etcdEnv   = "ELECTION_ETCD"  // path of the etcd binary
	sinksEnv  = "ELECTION_SINKS" // the directory of the sinks
	verifyEnv = "ELECTION_ASK"   // 1: verify ownership with etcd before every write
	fenceEnv  = "ELECTION_FENCE" // 1: the sink compares revisions
)

// shards is the number of independently owned shards.
const shards = 6

// ttl is the lease of a session in seconds: that of Weir's agents by default, and the shortest that etcd grants.
const ttl = 2
