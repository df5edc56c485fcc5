// Package sleep lets the harness wait. It does not use package clock for that, because it shares no code with the system under test.
package sleep

import (
	"context"
	"time"
)

// For waits for d. It returns false if the context ends first.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
