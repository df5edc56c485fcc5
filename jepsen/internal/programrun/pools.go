package programrun

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/internal/checker"
)

// No default can tell beforehand that a transaction will hang, or will be its loop's first slow one. If such transactions hold all of a
// worker's pool, its other tenants wait, and if they are jobs and hold half of it, so do its other jobs. docs/internals/availability.md
// states that limit. Transactions that follow a slow one count for no more than the half of the pool that Weir gives them,
// and so do the long jobs of a midnight.
//
// The program itself says when the limit is reached. A troubled transaction has a file holds-WORKER-SOURCE-KEY-first, -again if it
// follows a slow one, or -long for such a job. Its time of modification is when the transaction ends. A handler writes its worker's name
// into owner-KEY when it starts.

const (
	// afterFullPool is the time in which the queue for a pool has to drain.
	afterFullPool = 3 * time.Second
	// A schedule then has catchUpWithin for the periods that it has missed, since each takes a transaction and a turn.
	catchUpWithin = 10 * time.Second
)

// markStarved finds the tenants whose events or jobs wait within that limit. Health still has to report them.
func (r *run) markStarved(now time.Duration) {
	for _, p := range r.cluster.Agents {
		size := 8
		if r.program.Has("small-pool") {
			size = 2
		}
		usable := size
		if !r.workers.isPython(p) {
			usable -= size / 8 // Go keeps these for claims
		}
		h := r.holdersAt(p.Name)
		isFull := h.first+min(h.again, size/2)+min(h.longJobs, max(0, size/2-h.firstJobs)) >= usable
		if !isFull && h.firstJobs < size/2 {
			continue
		}
		for key, t := range r.tenants {
			if owner, _ := os.ReadFile(r.path(fmt.Sprint("owner-", key))); string(owner) != p.Name {
				continue
			}
			t.jobsStarvedUntil = now + afterFullPool
			if isFull {
				t.starvedUntil = now + afterFullPool
			}
		}
	}
}

// holders counts a worker's transactions that keep their connections. first includes firstJobs.
type holders struct{ first, firstJobs, again, longJobs int }

func (r *run) holdersAt(worker string) (h holders) {
	files, _ := filepath.Glob(r.path("holds-" + worker + "-*")) // the pattern is valid
	for _, file := range files {
		switch info, err := os.Stat(file); {
		case err != nil || time.Since(info.ModTime()) > 0:
		case strings.HasSuffix(file, "-again"):
			h.again++
		case strings.HasSuffix(file, "-long"):
			h.longJobs++
		case strings.Contains(info.Name(), "-"+checker.PeriodSource+"-"):
			h.first, h.firstJobs = h.first+1, h.firstJobs+1
		default:
			h.first++
		}
	}
	return h
}

func (t *tenant) isStarved(w checker.Wait, now time.Duration) bool {
	wasMissed := w.Kind == checker.WaitOfPeriod && w.Due < t.jobsStarvedUntil
	return now < t.starvedUntil || (wasMissed && now < t.jobsStarvedUntil+catchUpWithin)
}
