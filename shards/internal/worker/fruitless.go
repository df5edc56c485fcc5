package worker

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/streak"
)

// fruitlessMemory is how long a fruitless run is held against a shard. The shard may try several other workers before it returns.
const fruitlessMemory = 10 * time.Minute

// fruitlessRuns remembers the shards whose last handler on this worker has failed without making progress.
type fruitlessRuns struct {
	// progressSeen is set once any handler has reported progress. Until then, the lack of progress means nothing.
	progressSeen atomic.Bool

	once    sync.Once
	byShard *lru.Cache[string, fruitlessRun]
}

// fruitlessRun is the latest of a shard's consecutive fruitless runs.
type fruitlessRun struct {
	streak.Streak

	took   time.Duration
	detail string
}

func (f *fruitlessRuns) cache() *lru.Cache[string, fruitlessRun] {
	f.once.Do(func() {
		f.byShard, _ = lru.New[string, fruitlessRun](fsm.MaxShardsPerCommand) // fails only for a size below 1
	})
	return f.byShard
}

func (f *fruitlessRuns) add(shard string, began, ended time.Duration, detail string) {
	run := fruitlessRun{took: ended - began, detail: strings.Clone(detail[:min(len(detail), maxStallDetail)])}
	if previous, found := f.last(shard, began); found {
		run.Streak = previous.Streak
	}
	run.Add(1, began, ended)
	f.cache().Add(shard, run)
}

func (f *fruitlessRuns) last(shard string, now time.Duration) (fruitlessRun, bool) {
	run, found := f.cache().Peek(shard)
	return run, found && run.Pause(now) < fruitlessMemory
}

func (f *fruitlessRuns) forget(shard string) { f.cache().Remove(shard) }
