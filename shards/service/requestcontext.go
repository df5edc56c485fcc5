package service

import (
	"context"
	"sync"
	"time"
)

// requestContext ends with its parent, with the shard, or when the request has finished. Subscribing to the first two takes about ten
// allocations, and a lock that all requests of the shard share. A handler that serves from memory never waits for its context, so the
// subscription is made only on demand.
//
//nolint:containedctx // it is a context itself
type requestContext struct {
	parent, shard context.Context

	mu       sync.Mutex
	finished bool
	// These are nil until subscribe is called.
	subscribed context.Context
	cancel     context.CancelFunc
	detach     func() bool
}

func (c *requestContext) Deadline() (time.Time, bool) { return c.parent.Deadline() }

func (c *requestContext) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subscribe().Done()
}

func (c *requestContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.finished && c.parent.Err() == nil && c.shard.Err() == nil {
		return nil
	}
	return c.subscribe().Err()
}

// Value lets package context find the subscribed context, so that a derived one needs no goroutine.
func (c *requestContext) Value(key any) any {
	c.mu.Lock()
	subscribed := c.subscribed
	c.mu.Unlock()
	if subscribed == nil {
		return c.parent.Value(key)
	}
	return subscribed.Value(key)
}

// subscribe requires the lock.
func (c *requestContext) subscribe() context.Context {
	if c.subscribed != nil {
		return c.subscribed
	}
	c.subscribed, c.cancel = context.WithCancel(c.parent)
	if c.finished || c.shard.Err() != nil {
		c.cancel()
	} else {
		c.detach = context.AfterFunc(c.shard, c.cancel)
	}
	return c.subscribed
}

func (c *requestContext) finish() {
	c.mu.Lock()
	c.finished = true
	cancel, detach := c.cancel, c.detach
	c.mu.Unlock()
	if detach != nil {
		detach()
		cancel()
	}
}

func (c *requestContext) shardHasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.shard.Err() != nil
}

// outliveShard keeps the context from ending with the shard, unless that has happened already.
func (c *requestContext) outliveShard() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shard.Err() == nil && (c.detach == nil || c.detach()) {
		c.shard = context.Background()
	}
}
