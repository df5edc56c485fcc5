// Package sleep lets the harness wait. It does not use package clock for that, because it shares no code with the system under test.
package sleep

import (
	"context"
	"errors"
	"fmt"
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

// Until polls until try succeeds. On a timeout it returns the last error.
func Until(ctx context.Context, timeout time.Duration, try func() error) error {
	for end := time.Now().Add(timeout); ; For(ctx, 100*time.Millisecond) {
		err := try()
		if err == nil {
			return nil
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return errors.Join(fmt.Errorf("after %v: %w", timeout, err), ctx.Err())
		}
	}
}

// Repeat calls do with a pause after each call, until ctx is done.
func Repeat(ctx context.Context, pause time.Duration, do func()) {
	for ; ctx.Err() == nil; For(ctx, pause) {
		do()
	}
}
