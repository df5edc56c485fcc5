package nemesis

import (
	"context"
	"os"
	"sync"

	"github.com/weir-project/weir/jepsen/internal/fault"
)

// fill implements the deprecated Run methods. It injects the faults of a quota, and converts the record of each after its
// healing. tell may be nil.
func fill[T any](ctx context.Context, c *fault.Scheduler, q *fault.Quota, convert func(fault.Record) T, tell func(T)) ([]T, error) {
	var mu sync.Mutex
	var list []T
	c.LogFile, c.Tell = os.DevNull, func(r fault.Record) {
		if r.Mended == 0 {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		list = append(list, convert(r))
		if tell != nil {
			tell(list[len(list)-1])
		}
	}
	_, err := c.Script(func() error {
		c.Fill(ctx, q)
		return nil
	})
	return list, err
}
