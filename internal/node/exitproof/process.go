package exitproof

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// Worker describes an incarnation of a worker to its witnesses.
type Worker struct {
	Node        fsm.NodeName    `json:"node"`
	Incarnation fsm.Incarnation `json:"incarnation"`
	// BootID is from [NewBootID], and the worker has registered with it.
	BootID string `json:"boot_id"`
	// MaxWriteMS is for how long after the exit a write may still take effect.
	MaxWriteMS int64 `json:"max_write_ms"`
	// Evidence is added by the witness.
	Evidence Evidence `json:"-"`
}

// NewBootID returns the boot id with which one worker registers. The cluster accepts the report of an exit only with the same id.
// The random suffix therefore keeps a report from ending a worker of another cluster that has the same name and incarnation.
func NewBootID() string {
	boot, _ := BootID() // without one, no lock is trusted
	return boot + "/" + rand.Text()
}

// Config describes one worker of a [Process].
type Config struct {
	// Dirs are the lock directories. The worker uses all that it can, and a witness has to share one of them.
	Dirs []string
	// Scope is equal among the workers that can report each other's exits.
	Scope string
	// CrashReports takes over the runtime's crash output, of which a process has only one.
	CrashReports bool
	// Report tells the cluster of another worker's exit, and returns false if the cluster has not decided.
	Report func(context.Context, Worker) (decided bool)
}

// Process holds the locks of a process's workers, and watches the locks of other processes. The zero value is ready to use.
type Process struct {
	mu    sync.Mutex
	hosts map[string]*host // by Config.Dirs
}

// host is a process's presence in one list of lock directories. Process.mu guards the fields that change.
type host struct {
	process *Process
	key     string
	locks   []*heldLock

	members map[string][]*Member // by scope
	// pinned means that a worker has left without releasing its shards. Its handlers may still run, so the locks last until the exit.
	pinned bool
	stop   context.CancelFunc // of the watch
	joined chan struct{}
}

// Member is a worker's part in the proofs of exit. Its methods do nothing on a nil Member.
type Member struct {
	host        *host
	scope, name string
	report      func(context.Context, Worker) bool
	recorded    bool

	crashReports bool
	hung         sync.Once

	ctx     context.Context //nolint:containedctx // bounds the reports that this worker sends
	cancel  context.CancelFunc
	reports sync.WaitGroup
}

// Join makes a worker a witness, and prepares the proof of its own exit. It fails if none of the directories can be used.
func (p *Process) Join(config Config) (*Member, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h, err := p.hostOf(config.Dirs)
	if err != nil {
		return nil, err
	}
	if config.CrashReports {
		h.captureCrashes()
	}
	sum := sha256.Sum256([]byte(config.Scope))
	m := &Member{host: h, scope: fmt.Sprintf("%x", sum[:16]), report: config.Report, crashReports: config.CrashReports}
	m.name = m.scope + "." + rand.Text()
	m.ctx, m.cancel = context.WithCancel(context.Background())
	if len(h.members) == 0 {
		var ctx context.Context
		ctx, h.stop = context.WithCancel(context.Background())
		go h.watch(ctx)
	}
	h.members[m.scope] = append(h.members[m.scope], m)
	select {
	case h.joined <- struct{}{}: // this may be the restart of a worker that has crashed
	default:
	}
	return m, nil
}

// hostOf requires p.mu.
func (p *Process) hostOf(dirs []string) (*host, error) {
	key := strings.Join(dirs, "\x00")
	if h := p.hosts[key]; h != nil {
		return h, nil
	}
	h := &host{process: p, key: key, members: map[string][]*Member{}, joined: make(chan struct{}, 1)}
	name := rand.Text()
	var failures []error
	for _, dir := range dirs {
		l, err := acquire(dir, name)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		h.locks = append(h.locks, l)
	}
	if len(h.locks) == 0 {
		return nil, errors.Join(failures...)
	}
	if p.hosts == nil {
		p.hosts = map[string]*host{}
	}
	p.hosts[key] = h
	return h, nil
}

// Record publishes the worker's new incarnation. It fails if no directory has taken the record.
func (m *Member) Record(w Worker) error {
	if m == nil {
		return nil
	}
	m.recorded = true
	var failures []error
	for _, l := range m.host.locks {
		if err := l.write(m.name, w); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) < len(m.host.locks) {
		return nil
	}
	return errors.Join(failures...)
}

// Leave ends the worker's part. Unless the worker has released its shards, its record stays for the time of the process's exit.
func (m *Member) Leave(released bool) {
	if m == nil {
		return
	}
	defer m.reports.Wait()
	m.cancel()
	h := m.host
	h.process.mu.Lock()
	defer h.process.mu.Unlock()
	if released {
		for _, l := range h.locks {
			_ = os.Remove(filepath.Join(l.dir, m.name)) // a record that stays only causes a report that is rejected
		}
	}
	h.pinned = h.pinned || m.recorded && !released
	h.members[m.scope] = slices.DeleteFunc(h.members[m.scope], func(other *Member) bool { return other == m })
	if len(h.members[m.scope]) == 0 {
		delete(h.members, m.scope)
	}
	if len(h.members) > 0 {
		return
	}
	h.stop()
	if !h.pinned {
		delete(h.process.hosts, h.key)
		for _, l := range h.locks {
			l.release()
		}
	}
}
