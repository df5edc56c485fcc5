package run

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// task is background work that runs until its context is done.
type task = func(context.Context) error

// concurrently runs tasks and waits for all of them. The first error cancels the others.
func concurrently(ctx context.Context, tasks ...task) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	errs := make([]error, len(tasks))
	for i, do := range tasks {
		all.Go(func() {
			errs[i] = do(ctx)
			if errs[i] != nil {
				cancel()
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// every returns a task that calls do after each interval.
func every(interval time.Duration, do func(context.Context)) task {
	return func(ctx context.Context) error {
		for sleep.For(ctx, interval); ctx.Err() == nil; sleep.For(ctx, interval) {
			do(ctx)
		}
		return nil
	}
}
