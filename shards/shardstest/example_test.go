package shardstest_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

func handler(ctx context.Context, _ *shards.Shard) error {
	<-ctx.Done()
	return nil
}

// TestFailover is the package's example. A cluster needs a *testing.T, which an Example function does not have.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		config := shards.Config{Group: "hello", Count: 4}
		a := cluster.Start(config, handler)
		b := cluster.Start(config, handler)
		cluster.Move("0", b)
		b.CutLease()
		if cluster.Owner("hello", "0") != a {
			t.Fatal("the shard has not returned to the first worker")
		}
	})
}
