package exitproof

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
)

const (
	// A witness probes up to probesPerPoll locks every pollPeriod. If there are more, it polls less often, so that its cost stays the
	// same. There are then also more witnesses.
	pollPeriod    = 100 * time.Millisecond
	probesPerPoll = 8
	// settleTime is added to a worker's maximum write time. The first process of a PID namespace closes its files just before the
	// kernel kills the namespace's other processes, which may have closed theirs.
	settleTime = 50 * time.Millisecond
)

// witness is the state of one host's watch.
type witness struct {
	*host

	reporting sync.Map // the names of the records that are being reported, from whichever directory
}

func (h *host) watch(ctx context.Context) {
	w := &witness{host: h}
	timer := clock.SystemTimers{}.NewTimer(pollPeriod)
	defer timer.Stop()
	for {
		probes := 0
		for _, l := range h.locks {
			probes += w.scan(l)
		}
		// Without jitter, a witness that cannot reach the cluster could hold a record's lock whenever another one polls.
		timer.Reset((pollPeriod/2 + rand.N(pollPeriod)) * time.Duration(1+probes/probesPerPoll)) //nolint:gosec // it is no secret
		select {
		case <-timer.C():
		case <-h.joined:
		case <-ctx.Done():
			return
		}
	}
}

// scan probes the other processes in the directory of a lock, and returns their number.
func (w *witness) scan(own *heldLock) (probes int) {
	shared := filepath.Dir(own.dir)
	entries, _ := os.ReadDir(shared) // without a proof, the lease expires
	for _, entry := range entries {
		dir := filepath.Join(shared, entry.Name())
		if dir == own.dir || strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		probes++
		if free, alive := probe(dir); !alive {
			w.examine(dir, free)
		}
	}
	return probes
}

// examine reports the workers of a process whose lock is free, and removes its directory once no lease of theirs can be left.
func (w *witness) examine(dir string, free Identity) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	records := 0
	for _, entry := range entries {
		if scope, _, isRecord := strings.Cut(entry.Name(), "."); isRecord && scope != "" {
			records++
			w.startReport(scope, filepath.Join(dir, entry.Name()), free)
		}
	}
	if records == 0 || sinceFirstSeen(dir) > fence.MaxWait() {
		_ = os.RemoveAll(dir) // the next poll tries again
	}
}

func sinceFirstSeen(dir string) time.Duration {
	path := filepath.Join(dir, exitedName)
	info, err := os.Stat(path)
	if err != nil {
		_ = os.WriteFile(path, nil, 0o600)
		return 0
	}
	return clock.Wall().Sub(info.ModTime()).Abs()
}

// startReport has a worker of the record's scope report it, if this process has one.
func (w *witness) startReport(scope, path string, free Identity) {
	w.process.mu.Lock()
	defer w.process.mu.Unlock()
	if len(w.members[scope]) == 0 || !free.Proves() {
		return
	}
	name := filepath.Base(path)
	if _, busy := w.reporting.LoadOrStore(name, true); busy {
		return
	}
	m := w.members[scope][0]
	m.reports.Go(func() {
		defer w.reporting.Delete(name)
		w.report(m, path, free)
	})
}

// report locks the record, so that only one of the witnesses in its directory sends a request.
func (w *witness) report(m *Member, path string, free Identity) {
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close() //nolint:errcheck // nothing is written
	if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return
	}
	var r record
	if json.NewDecoder(f).Decode(&r) != nil || r.Lock != free {
		_ = os.Remove(path) // it can never prove anything here
		return
	}
	r.Evidence = readEvidence(filepath.Split(path))
	wait := fence.EffectWait(time.Duration(r.MaxWriteMS)*time.Millisecond, clock.Monotonic) + settleTime
	if clock.Sleep(m.ctx, clock.SystemTimers{}, wait) != nil || !m.report(m.ctx, r.Worker) {
		return
	}
	for _, l := range w.locks {
		_ = os.Remove(filepath.Join(filepath.Dir(l.dir), filepath.Base(filepath.Dir(path)), filepath.Base(path)))
	}
}
