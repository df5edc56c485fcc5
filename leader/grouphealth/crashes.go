package grouphealth

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

func (e *Evaluator) isolated(c *census) concern.Concern {
	t := &c.isolated
	why := e.isolationDetail(t.row)
	step := e.crashAdvice(t.row)
	switch {
	case c.isMost(t):
		step = likelyRelease + " " + step
	case e.crashesGoOnWithout(t):
		step = "Workers also keep crashing without this shard, so it may be healthy: first rule out a bad release. " + step
	}
	if t.count > 1 {
		step += " `weir group shards " + e.group.Name + "` lists the others."
	}
	return concern.Concern{
		Reason: ReasonShardIsolated, SinceMS: t.sinceMS, Summary: e.summarize(t.count, c, "isolated for killing their workers"),
		Cause:    advice.Sentence("Shard " + t.table.Name + " " + why),
		Detail:   fmt.Sprintf("isolated shards: %d of %d; the first is %s, which %s", t.count, c.shards, t.table.Name, why),
		NextStep: step + " The shard is retried on a worker of its own. Park it to end the retries, and resume it after a fix.",
		Command:  e.shardCommand("resume", t),
	}
}

// crashesGoOnWithout reports whether the isolation of a shard has failed to end a crash loop. A release that crashes everywhere takes some
// shard with it more often than the others.
func (e *Evaluator) crashesGoOnWithout(isolated *tally) bool {
	shard := e.crashes.Of(isolated.row, false)
	return e.inCrashLoop() && !shard.Named && e.crashes.Workers.LastMS > shard.IsolatedAtMS()
}

// isolationExplains reports whether the isolated shards are the likely cause of a crash loop. Otherwise only its end can show that.
func (e *Evaluator) isolationExplains(c *census) bool {
	t := &c.isolated
	if t.count == 0 || c.isMost(t) {
		return false
	}
	shard := e.crashes.Of(t.row, false)
	return shard.Named || (t.count == 1 && shard.Suspect && !e.crashesGoOnWithout(t))
}

// crashingMS is how long after a crash the next one of a crash loop is expected, besides the life of the worker. maxCrashingMS limits that sum.
const crashingMS, maxCrashingMS = 30_000, 50_000

func (e *Evaluator) inCrashLoop() bool {
	c := e.crashSeries()
	return c.Count >= crashpolicy.Repeated && e.meta.TimeMS-c.LastMS <= min(c.LifeMS+crashingMS, maxCrashingMS)
}

// crashSeries returns the crashes since the start of the newest worker that has not shared their fate. Where deploys are frequent, all
// workers are young, so unrelated kills would otherwise look like a release that keeps crashing.
func (e *Evaluator) crashSeries() crashpolicy.Workers {
	all := e.crashes.Workers
	if all.Count < crashpolicy.Repeated {
		return all
	}
	var survivorMS uint64
	for n := range e.View.Workers(e.group.Name) {
		if n.Status == fsm.NodeStatusGone || e.heard(n.Incarnation) && e.meta.TimeMS-n.RegisteredMS >= all.OutlivedAt() {
			survivorMS = max(survivorMS, n.RegisteredMS)
		}
	}
	return all.After(survivorMS)
}

func (e *Evaluator) isolationDetail(row fsm.Dispatcher) string {
	crashes := e.crashes.Of(row, false)
	text, last := fmt.Sprintf("was lost with %d workers in a row", crashes.Strikes), ""
	for r := range e.View.History(row.ID) {
		if r.Lost() {
			last = ", most recently " + string(r.Node)
		}
	}
	return joinPresent(text+last, fsm.DisplayText(crashes.Cause))
}

// crashingWorkers reports a crash loop of the group's workers, even if other workers run all shards.
func (e *Evaluator) crashingWorkers(shards *census) (concern.Concern, bool) {
	c := e.crashSeries()
	if !e.inCrashLoop() || c.LastMS <= shards.setAsideMS {
		return concern.Concern{}, false
	}
	why := fmt.Sprintf("%d workers were lost within about %d s of their start, most recently %s", c.Count, c.LifeMS/1_000+1, c.Last)
	why = joinPresent(why, fsm.DisplayText(c.Cause))
	step := "Read the end of that worker's log. If the crashes began with a deploy, roll it back."
	switch {
	case e.isolationExplains(shards):
		step = "The isolated shard " + shards.isolated.table.Name + " is the likely cause, so deal with that first."
	case shards.isolated.count > 0:
		step += " Otherwise an isolated shard may be the cause."
	case shards.struck.count > 0:
		step += " " + e.parkingAdvice(shards)
	}
	return concern.Concern{
		Reason: ReasonWorkersCrashing, SinceMS: e.wall(c.FirstMS), Summary: fmt.Sprintf("The workers of group %s keep crashing.", e.group.Name),
		Cause: advice.Sentence(why), Detail: why, Command: "weir group get " + e.group.Name,
		NextStep: step,
	}, true
}

// struck reports crashes that have isolated no shard. Their workers need not be young.
func (e *Evaluator) struck(t *tally, step string) concern.Concern {
	why := "shard " + t.table.Name + " " + e.isolationDetail(t.row)
	return concern.Concern{
		Reason: ReasonWorkersCrashing, SinceMS: t.sinceMS, Summary: fmt.Sprintf("The workers of group %s keep crashing.", e.group.Name),
		Cause: advice.Sentence(why), Detail: why, Shard: t.table.Name, Command: e.shardCommand("history", t), NextStep: step,
	}
}

// listedShards limits the shards that a finding names.
const listedShards = 8

// mostStruck holds the shards that have the most strikes. If one shard causes all the crashes, it is among them.
type mostStruck struct {
	strikes, count int
	names          []string // the first listedShards
}

func (m *mostStruck) add(name string, strikes int) {
	if strikes > m.strikes {
		*m = mostStruck{strikes: strikes}
	}
	if strikes < m.strikes {
		return
	}
	m.count++
	if len(m.names) < listedShards {
		m.names = append(m.names, name)
	}
}

// parkingAdvice says how a person can test the shards, because Weir isolates none for crashes that are slow and name no shard.
func (e *Evaluator) parkingAdvice(c *census) string {
	m := &c.mostStruck
	park := "`weir group park " + fsm.GroupArguments(e.group.Name, m.names[0]) + "`"
	if m.count == 1 {
		return fmt.Sprintf("The likeliest shard is %s, which was present in %d crashes in a row. To see whether the crashes end without it, run %s.",
			m.names[0], m.strikes, park)
	}
	names := strings.Join(m.names, ", ")
	if more := m.count - len(m.names); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("The shards %s were each present in %d crashes in a row. To find out whether one is the cause, park some, as in %s.",
		names, m.strikes, park)
}

// crashPatienceMS returns after how long crashes require action. Probation or isolation usually ends them before a shard has been in many.
func (c *census) crashPatienceMS() uint64 {
	if c.mostStruck.strikes >= manyStrikes {
		return patienceMS
	}
	return longPatienceMS
}

// likelyRelease is added when most shards are isolated. A release that crashes everywhere gets them isolated one by one.
const likelyRelease = "With most shards affected, the cause is probably the deployed code, so consider a rollback."

func (e *Evaluator) mostIsolated(t *tally) concern.Concern {
	f := e.struck(t, likelyRelease)
	f.Shard = ""
	return f
}

func (e *Evaluator) crashAdvice(row fsm.Dispatcher) string {
	if e.crashes.Of(row, false).Cause != "" {
		return "The end of that worker's log has more."
	}
	return "Read the end of that worker's log, and check its memory limit. With WEIR_CRASH_REPORTS=on, workers report their panics here."
}
