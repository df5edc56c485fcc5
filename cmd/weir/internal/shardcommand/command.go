// Package shardcommand is the handler of weir run. It runs a program, and its health check, for each shard that the worker owns.
package shardcommand

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/cmd/weir/internal/proctree"
	"github.com/weir-project/weir/shards"
)

// firstCheckInterval applies until a check has passed, because a shard that has failed before counts as stalled until then.
const firstCheckInterval = time.Second

// Command is a program and the way in which it is supervised.
type Command struct {
	Wrapper          *proctree.Wrapper
	Log              hclog.Logger
	Args             []string
	Lease, StopGrace time.Duration
	// Check is a shell command, or empty. Each of its successes is progress of the shard.
	Check                       string
	CheckInterval, CheckTimeout time.Duration
}

// Handle is a [shards.Handler]. Its error says only how the command has ended, because what a command prints can hold any secret.
func (c *Command) Handle(ctx context.Context, s *shards.Shard) error {
	log := c.Log.With("shard", s.Name(), "token", strconv.FormatUint(s.Token(), 10))
	log.Info("starting the command")
	checking, stopChecking := context.WithCancel(ctx)
	lastCheck := make(chan error, 1)
	go func() { lastCheck <- c.checkUntilDone(checking, s, log) }()

	command := c.process(s, c.Args)
	command.Grace, command.Stdout = c.StopGrace, os.Stdout
	err := c.Wrapper.Run(ctx, command)
	stopChecking()
	checkErr := <-lastCheck
	log.Info("the command's processes are gone")

	switch {
	case errors.Is(context.Cause(ctx), shards.ErrNoProgress): // how the command has responded to its signals is beside the point
		err = checkErr
	case errors.Is(err, proctree.ErrExpired):
		// The lease usually lapses next, and that is not counted as a failure of the shard.
		select {
		case <-ctx.Done():
		case <-time.After(c.killMargin()):
		}
	}
	return err
}

// killMargin is the watchdog's time to be scheduled and to kill the tree.
func (c *Command) killMargin() time.Duration { return min(c.Lease/5, time.Second) }

func (c *Command) process(s *shards.Shard, args []string) proctree.Command {
	var predecessors []string
	for _, keys := range s.Predecessors() {
		predecessors = append(predecessors, keys.String())
	}
	return proctree.Command{
		Args: args,
		Env: append(os.Environ(), "WEIR_GROUP="+s.Group(), "WEIR_SHARD="+s.Name(), "WEIR_SHARD_COUNT="+strconv.Itoa(s.Count()),
			"WEIR_TOKEN="+strconv.FormatUint(s.Token(), 10), "WEIR_PREDECESSORS="+strings.Join(predecessors, " ")),
		Remaining: func() time.Duration { return s.Remaining() - c.killMargin() },
		Poll:      c.killMargin() / 4,
	}
}

// checkUntilDone repeats the health check, and returns why it has not passed lately. The worker enforces the deadline.
func (c *Command) checkUntilDone(ctx context.Context, s *shards.Shard, log hclog.Logger) error {
	unfinished := errors.New("the health check has not finished")
	last, interval := unfinished, min(c.CheckInterval, firstCheckInterval)
	for c.Check != "" && ctx.Err() == nil {
		next := time.After(interval)
		switch err := c.check(ctx, s); {
		case ctx.Err() != nil:
		case err == nil:
			s.Progress()
			last, interval = unfinished, c.CheckInterval
		default:
			log.Warn("the health check failed", "error", err)
			last = fmt.Errorf("the health check failed: %w", err)
		}
		select {
		case <-ctx.Done():
		case <-next:
		}
	}
	return last
}

// check runs under a watchdog too, so that it cannot outlive the shard's ownership either.
func (c *Command) check(ctx context.Context, s *shards.Shard) error {
	ctx, cancel := context.WithTimeout(ctx, c.CheckTimeout)
	defer cancel()
	err := c.Wrapper.Run(ctx, c.process(s, []string{"/bin/sh", "-c", c.Check}))
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("it took longer than %v", c.CheckTimeout)
	case errors.Is(err, proctree.ErrExitedZero):
		return nil
	default:
		return err
	}
}
