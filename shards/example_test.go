package shards_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/weir-project/weir/shards"
)

// Start `weir dev`, and then several copies of this program.
func ExampleRun() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := shards.Run(ctx, shards.Config{Group: "hello", Count: 4}, func(ctx context.Context, s *shards.Shard) error {
		log.Println("own shard", s.Name(), "with token", s.Token())
		<-ctx.Done()
		log.Println("release shard", s.Name())
		return nil
	})
	if err != nil {
		log.Print(err)
	}
}

func ExampleRouter() {
	router, err := shards.NewRouter(shards.Config{Group: "hello"})
	if err != nil {
		log.Fatal(err)
	}
	defer router.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second) // long enough for a failover
	defer cancel()
	owner, err := router.Owner(ctx, "order-17")
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println("shard", owner.Shard, "runs on", owner.Node, "at", owner.Address)
}

func ExampleShardOf() {
	fmt.Println(shards.ShardOf("order-17", 64))
	fmt.Println(shards.ShardOf("acme", 0))
	// Output:
	// 16
	// acme
}
