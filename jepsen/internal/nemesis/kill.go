package nemesis

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// Class is the role of a killed process, or another type of fault.
type Class string

// The classes.
const (
	Leader   Class = "leader"
	Follower Class = "follower"
	Owner    Class = "owner"
)

// Classes returns the classes that [Killer] uses.
func Classes() []Class { return []Class{Leader, Follower, Owner} }

// Kill is a line of nemesis.jsonl in the workload kills. It describes one SIGKILL and the restart after it.
type Kill struct {
	N      int    `json:"n"`
	Class  Class  `json:"class"`
	Victim string `json:"victim"`
	// Signalled is the time just before the signal. Gone is when the exit was observed.
	Signalled int64 `json:"signalled"`
	Gone      int64 `json:"gone"`
	// Operations and Calls count the interrupted requests and sink calls.
	Operations int `json:"operations"`
	Calls      int `json:"calls"`
	// Hit is set if the kill interrupted work in flight.
	Hit bool `json:"hit"`
	// Restarted is when the victim was started again.
	Restarted int64 `json:"restarted,omitempty"`
}

// Killer describes kills and restarts of processes, which go on until enough kills of each class have interrupted work.
// Cluster, Recorder, Leader, Rand, LogFile and Tell are used only by the deprecated Run.
type Killer struct {
	Cluster  *cluster.Cluster
	Recorder *history.Recorder
	// Leader returns the current leader, or "".
	Leader func(ctx context.Context) string
	Rand   *rand.Rand
	// Want is how many kills of each class must interrupt work.
	Want map[Class]int
	// PauseMin and PauseMax bound the time between two kills, DownMax the time that a victim stays down.
	PauseMin, PauseMax, DownMax time.Duration
	// LogFile receives one JSON line per kill.
	LogFile string
	// Tell is an optional callback, called after each restart.
	Tell func(Kill)
}

// kindOf names the fault kind of each class.
var kindOf = map[Class]string{
	Leader: "kill-leader", Follower: "kill-follower", Owner: "kill-agent", Pause: "pause-agent", SourceCut: "source-cut", SinkCut: "sink-cut",
}

func classOf(kind string) Class {
	for class, name := range kindOf {
		if name == kind {
			return class
		}
	}
	return ""
}

// Quota returns the schedule for Want. At most one server is down at a time.
func (k *Killer) Quota() *fault.Quota {
	q := &fault.Quota{Concurrency: math.MaxInt, PauseMin: k.PauseMin, PauseMax: k.PauseMax}
	for _, class := range Classes() {
		q.Goals = append(q.Goals, fault.Goal{Kind: fault.Named(kindOf[class]).WithDuration(20*time.Millisecond, k.DownMax), Count: k.Want[class]})
	}
	return q
}

// Run kills until Want is met or ctx is done. It returns after restarting every victim.
//
// Deprecated: Pass the result of [Killer.Quota] to [fault.Scheduler.Fill].
func (k *Killer) Run(ctx context.Context) ([]Kill, error) {
	c := &fault.Scheduler{Scene: &fault.Environment{Cluster: k.Cluster, Leader: k.Leader}, Recorder: k.Recorder, Seed: k.Rand.Uint64()}
	kills, err := fill(ctx, c, k.Quota(), KillOf, k.Tell)
	return kills, errors.Join(err, jsonfile.WriteLines(k.LogFile, kills))
}

// KillOf converts a record of [Killer.Quota].
func KillOf(r fault.Record) Kill {
	return Kill{
		N: r.N, Class: classOf(r.Kind), Victim: r.Targets[0], Signalled: r.Begun, Gone: r.Injected, Restarted: r.Mended,
		Operations: r.Operations, Calls: r.Calls, Hit: r.Hit(),
	}
}
