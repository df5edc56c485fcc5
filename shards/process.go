package shards

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/weir-project/weir/internal/node/exitproof"
	"github.com/weir-project/weir/shards/internal/traffic"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Process is the set of workers that end together, because they run in one operating system process. When a handler of one of them
// hangs, all hand over their other shards before the process exits. A Process is also the HTTP handler for their metrics and probes.
// Its workers and routers share a connection if they have the same servers and certificate.
//
// Most programs need only [DefaultProcess]. A test that simulates several processes gives each its own. The zero value is ready to use.
type Process struct {
	// Exit ends the process after a handler has exceeded its stop grace, and all other shards have been handed over. The default prints
	// the error and exits with status 1. Set it before the first call of [Run]. If it returns, each Run of the process returns the error.
	Exit func(error)

	connections connections
	exits       exitproof.Process

	mu      sync.Mutex
	members map[*member]struct{}
	exiting *exit // nil until a handler hangs
}

// DefaultProcess holds every worker whose Config.Process is nil.
var DefaultProcess = &Process{} //nolint:gochecknoglobals // an exit ends workers that know nothing of each other

// member is one call of Run.
type member struct {
	*worker.Worker

	traffic  *traffic.Meter // nil unless it is a service
	group    string
	stopping <-chan struct{} // closed when the shutdown begins
	shutDown func()
}

type exit struct {
	cause error
	done  chan struct{} // closed if Process.Exit returns
}

// run calls work, unless the process is exiting. Once it is exiting, run does not return before Exit has: the program might otherwise
// end by itself, with status 0 and in the middle of another worker's handover.
func (p *Process) run(m *member, work func() error) (err error) {
	if p.add(m) {
		err = work()
	}
	p.mu.Lock()
	delete(p.members, m)
	exiting := p.exiting
	p.mu.Unlock()
	if exiting == nil {
		return err
	}
	<-exiting.done
	return exiting.cause
}

func (p *Process) add(m *member) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.exiting != nil {
		return false
	}
	if p.members == nil {
		p.members = map[*member]struct{}{}
	}
	p.members[m] = struct{}{}
	return true
}

// handOverAndExit is the default response to a hung handler. It does not block, and only its first call has an effect.
func (p *Process) handOverAndExit(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.exiting != nil {
		return
	}
	exiting, members := &exit{cause: cause, done: make(chan struct{})}, slices.Collect(maps.Keys(p.members))
	p.exiting = exiting
	go func() {
		defer close(exiting.done)
		for _, m := range members {
			m.shutDown()
		}
		for _, m := range members {
			<-m.Node.Left() // bounded by the stop grace and the timeout of the goodbye, unless a shard is saving
		}
		if p.Exit != nil {
			p.Exit(cause)
			return
		}
		fmt.Fprintln(os.Stderr, "weir: exiting:", cause)
		os.Exit(1)
	}()
}
