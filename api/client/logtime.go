package client

import (
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// logTimeTTL is how long a cached log time is used for new requests. A request stamped with an old time is rejected, and
// cannot be restamped once one of its attempts has an unknown outcome.
const logTimeTTL = time.Second

// logTimeCache holds the log time of the latest linearizable response for logTimeTTL.
type logTimeCache struct {
	mu     sync.Mutex
	ms     uint64
	expiry clock.Timer // nil: empty
}

func (l *logTimeCache) get() (ms uint64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.expiry != nil {
		select {
		case <-l.expiry.C():
			l.expiry = nil
		default:
		}
	}
	return l.ms, l.expiry != nil
}

func (l *logTimeCache) put(ms uint64, timers clock.Timers) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ms = ms
	if l.expiry == nil {
		l.expiry = timers.NewTimer(logTimeTTL)
	} else {
		l.expiry.Reset(logTimeTTL)
	}
}

// requestTime returns the timestamp for a new request, from the cache if that is recent.
func (c *Client) requestTime(ctx context.Context) (uint64, *Error) {
	if ms, ok := c.logTime.get(); ok {
		return ms, nil
	}
	return c.fetchRequestTime(ctx)
}

// fetchRequestTime reads the timestamp for a new request from the leader.
func (c *Client) fetchRequestTime(ctx context.Context) (uint64, *Error) {
	ctx, cancel := c.withCallTimeout(ctx)
	defer cancel()
	resp := &weirv1.GetStatusResponse{}
	k := &call{
		client: c, method: weirv1.Cluster_GetStatus_FullMethodName, req: &weirv1.GetStatusRequest{SkipCounts: true}, resp: resp,
		attemptTimeout: c.config.Try,
	}
	if e := k.run(ctx); e != nil {
		return 0, e
	}
	return requestTimeOf(resp.GetHeader()), nil
}

// observeLogTime caches the log time of a response. A stale read may be arbitrarily old, so it is ignored.
func (c *Client) observeLogTime(h *weirv1.ResponseHeader) {
	if h != nil && !h.GetStale() {
		c.logTime.put(requestTimeOf(h), c.config.Timers)
	}
}

func requestTimeOf(h *weirv1.ResponseHeader) uint64 {
	return max(h.GetLogTimeMs(), outcome.RequestTimeOrigin)
}
