package run

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/internal/model"
)

// Case is a named combination of a workload and faults that reproduces an incident or a known race.
type Case struct {
	Name string
	// Story is what happened, in one sentence.
	Story string
	// Reports lists the ids, in docs/internals/field-reports.md, of the incidents that the case reproduces. It is empty for a race that has
	// no public report.
	Reports  []string
	Workload string
	Faults   []string
	// Needs lists the rare states that the run must reach to reproduce the incident.
	Needs []string
}

// description returns the story, followed by the ids of the field reports.
func (c *Case) description() string {
	if len(c.Reports) == 0 {
		return c.Story
	}
	return c.Story + " (" + strings.Join(c.Reports, ", ") + ")"
}

// Cases returns all cases.
func Cases() []*Case {
	return []*Case{
		{
			Name: "racing-add-and-move", Reports: []string{"B01", "B11"},
			Story:    "concurrent Add and Move operators were both admitted, and one dispatcher ran on two nodes",
			Workload: "admission", Faults: []string{"kill-leader", "isolate-leader", "connections"},
		},
		{
			Name: "moves-under-schema-changes", Reports: []string{"B34", "B40"},
			Story:    "tables were moved, split and merged during schema changes, and the replica diverged",
			Workload: "barriers", Faults: []string{"mass-moves", "reshape", "kill-agent"},
		},
		{
			Name: "session-lost-during-a-task", Reports: []string{"B41", "B54"},
			Story:    "a node lost its session and kept writing",
			Workload: "ownership-unfenced", Faults: []string{"isolate-agent", "agent-off-leader", "one-way-agent", "pause-edge"},
		},
		{
			Name: "node-stands-still", Reports: []string{"B48", "B51"},
			Story:    "a node was paused during a write for longer than its lease, and then completed the write",
			Workload: "ownership", Faults: []string{"pause-agent", "freeze", "starve"},
		},
		{
			Name: "fail-over-with-operators", Reports: []string{"B08", "B18"},
			Story:    "the controller failed with operators in progress, which were lost or executed twice",
			Workload: "admission", Faults: []string{"kill-leader", "isolate-leader", "pause-leader", "kill-servers"},
		},
		{
			Name: "sync-point-during-scheduling", Reports: []string{"B30", "B37"},
			Story:    "a sync point was written while dispatchers moved, and included later rows",
			Workload: "barriers", Faults: []string{"mass-moves", "drain", "kill-leader", "pause-agent"},
		},
		{
			Name: "crash-beside-a-schema-change", Reports: []string{"B38", "B39"},
			Story:    "all processes crashed around a schema change, and the checkpoint had passed undelivered changes",
			Workload: "delivery", Faults: []string{"kill-servers", "kill-agent", "power-servers"},
		},
		{
			Name: "messages-are-dropped", Reports: []string{"B35", "B53"},
			Story:    "lost messages were not retransmitted, and replication stalled",
			Workload: "delivery", Faults: []string{"loss", "flapping", "connections", "duplication", "reordering"},
		},
		{
			Name: "reads-at-a-deposed-leader", Reports: []string{"B59"},
			Story:    "a leader was paused or partitioned, and then served a read that missed its successor's writes",
			Workload: "reads", Faults: []string{"isolate-leader", "pause-leader", "depose-leader", "one-way-in"},
		},
		{
			Name:     "start-ordered-again",
			Story:    "a node reported a failed start, then executed the retransmitted order after the dispatcher was reassigned",
			Workload: "ownership-unfenced", Faults: []string{"unheard-failures", "one-way-agent", "mass-moves", "connections"},
			Needs: []string{model.StartFailed},
		},
		{
			Name:     "heard-as-it-was-given-up",
			Story:    "a heartbeat renewed the lease of a node whose expiry was being committed",
			Workload: "ownership-unfenced", Faults: []string{"late-words", "kill-agent", "kill-follower"},
			Needs: []string{model.HeartbeatAfterExpiry},
		},
	}
}

// caseTime is the default duration of fault injection.
const caseTime = time.Minute

// UseCase configures o for the named case.
func (o *Options) UseCase(name string) error {
	all := Cases()
	at := slices.IndexFunc(all, func(c *Case) bool { return c.Name == name })
	if at < 0 {
		return fmt.Errorf("unknown case %q; see `jepsen list`", name)
	}
	c := all[at]
	o.Workload, o.Faults, o.needs = c.Workload, c.Faults, c.Needs
	if o.Time == 0 {
		o.Time = caseTime
	}
	o.printf("%s: %s", c.Name, c.description())
	return nil
}
