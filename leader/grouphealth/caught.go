package grouphealth

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// A worker can send a warning in place of a stall, as the Python package does for a session's uncommitted writes. Such a shard counts
// as working, but its group is not ok.

func (e *Evaluator) countCatching(c *census, t fsm.Shard, row fsm.Dispatcher, p *session.Progress) {
	if p.StallReason == session.ReasonErrorsCaught {
		c.addTroubled(&c.catching, session.ReasonErrorsCaught, t, row, e.before(time.Duration(p.StateAgeMS)*time.Millisecond))
		if c.catching.row.ID == row.ID {
			c.caught = fsm.DisplayText(p.StallDetail)
		}
	}
}

func (e *Evaluator) catching(c *census) concern.Concern {
	t := &c.catching
	return concern.Concern{
		Reason: session.ReasonErrorsCaught, SinceMS: t.sinceMS, Summary: e.summarize(t.count, c, "that may not be working"),
		Cause:    advice.Sentence(fmt.Sprintf("In shard %s, %s", t.table.Name, c.caught)),
		Detail:   joinPresent(fmt.Sprintf("shards with a warning: %d of %d; the first is %s", t.count, c.shards, t.table.Name), c.caught),
		NextStep: errorcodes.Explain(session.ReasonErrorsCaught, advice.Message{}).NextStep, Command: "weir group shards " + e.group.Name,
	}
}
