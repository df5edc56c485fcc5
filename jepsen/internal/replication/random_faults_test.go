//go:build nightly

package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// injectFault acts on a changefeed or an agent. Weir may reject a request, which can race with a schema change.
func (r *randomRun) injectFault(random *rand.Rand) {
	f := pick(random, r.feeds...)
	spans := slices.DeleteFunc(f.dispatchers(r.t), func(d dispatcher) bool { return !strings.Contains(d.Table, ".") })
	if len(spans) == 0 {
		return
	}
	d, fault := pick(random, spans...), pick(random, "move", "split", "merge", "kill", "copy", "pause", "recopy")
	var err error
	switch id := strconv.Itoa(d.ID); fault {
	case "move":
		_, err = f.try(r.t, "operator", "move", id, "--to", pick(random, f.Agents...).Name)
	case "split":
		_, err = f.try(r.t, "operator", "split", id, "--key", fmt.Sprintf("x:208000000000%06x", 1+random.IntN(randomKeys)))
	case "merge":
		_, err = f.try(r.t, append([]string{"operator", "merge"}, mostSpans(spans)...)...)
	case "kill":
		f.crash(r.t, pick(random, f.Agents...).Name)
	case "copy":
		_, err = f.try(r.t, "table", "copy", f.name, "--table", d.Table)
	case "pause":
		r.pauseAndResume(f, random)
	case "recopy":
		r.pauseAndResume(f, random, "--recopy")
	}
	r.record("%s %s %s: %v", fault, f.name, d.Table, err)
	if err == nil {
		r.count(fault)
	}
}

// mostSpans returns the dispatchers of the table that has the most.
func mostSpans(spans []dispatcher) (ids []string) {
	byTable := map[string][]string{}
	for _, d := range spans {
		byTable[d.Table] = append(byTable[d.Table], strconv.Itoa(d.ID))
		if len(byTable[d.Table]) > len(ids) {
			ids = byTable[d.Table]
		}
	}
	return ids
}

func (r *randomRun) pauseAndResume(f *randomFeed, random *rand.Rand, flags ...string) {
	_, err := f.try(r.t, "changefeed", "pause", f.name)
	r.record("pause %s: %v", f.name, err)
	time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
	for range 60 { // a recopy is rejected until the last dispatcher has stopped
		_, err = f.try(r.t, append([]string{"changefeed", "resume", f.name}, flags...)...)
		if err == nil {
			return
		}
		time.Sleep(500 * time.Millisecond)
	}
	r.t.Error(err)
}
