package dialer

import (
	"context"
	"time"
)

type patienceKey struct{}

// WithPatience tells the client that registers a node or opens its session to leave at least d between its attempts at one server. The nodes of a large fleet
// would otherwise overwhelm the servers while those elect a leader, and again whenever that leader is slow to respond.
func WithPatience(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, patienceKey{}, d)
}

// Patience returns the duration that [WithPatience] has set, or zero.
func Patience(ctx context.Context) time.Duration {
	d, _ := ctx.Value(patienceKey{}).(time.Duration)
	return d
}
