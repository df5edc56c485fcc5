package worker

import (
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/core/noderuntime"
)

// notesMemory covers the retries of a failing shard on other workers.
const notesMemory = time.Minute

// Notes holds what the shard's retries on this worker should know. They get the same map if this ownership fails, and an empty one after
// a planned stop or after the shard was parked.
func (s *Shard) Notes() *sync.Map { return s.notes }

// leftNotes keeps the notes of failed shards until their retries.
type leftNotes struct {
	once    sync.Once
	byShard *lru.Cache[string, leftNote]
}

type leftNote struct {
	notes *sync.Map
	at    time.Duration
}

func (l *leftNotes) cache() *lru.Cache[string, leftNote] {
	l.once.Do(func() {
		l.byShard, _ = lru.New[string, leftNote](fsm.MaxShardsPerCommand) // fails only for a size below 1
	})
	return l.byShard
}

func (r *runner) takeNotes() {
	left, found := r.worker.leftNotes.cache().Peek(r.Work().Shard)
	r.worker.leftNotes.cache().Remove(r.Work().Shard)
	r.notes = &sync.Map{}
	if found && r.worker.Node.Elapsed()-left.at < notesMemory {
		r.notes = left.notes
	}
}

func (r *runner) leaveNotes(report noderuntime.FinalReport) {
	if failed(report) && !report.Fatal {
		r.worker.leftNotes.cache().Add(r.Work().Shard, leftNote{r.notes, r.worker.Node.Elapsed()})
	}
}
