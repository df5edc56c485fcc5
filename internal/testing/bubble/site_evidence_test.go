package bubble

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// noteEvidence adds the changes of the crash policy's conclusions to the timeline, because they explain most placements.
func (a *app) noteEvidence(view *fsm.View) {
	group, _ := view.Group(a.name)
	crashes := crashpolicy.Assess(view, &group)
	text := fmt.Sprintf("evidence: %d workers crashed within %d ms", crashes.Workers.Count, crashes.Workers.LifeMS)
	for _, id := range crashes.MayBeIsolated() {
		row, _ := view.Dispatcher(id)
		shard, _ := view.Table(row.Table)
		text += fmt.Sprintf("; %s %+v", shard.Name, crashes.Of(row, false))
	}
	if crashes.Workers.Count > 0 && text != a.evidence {
		a.evidence = text
		a.site.notef(a.name, "%s", text)
	}
}
