package health

import (
	"cmp"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// explain takes the cause, the next step and the statement from a message that goes with c.Reason. otherwise is the next step if
// neither the message nor the catalog of reason codes has one, as with the codes of a user's own worker.
func (c *Concern) explain(m advice.Message, otherwise string) {
	cause, step := errorcodes.CauseAndStep(m)
	c.Cause, c.Statement = cause, cmp.Or(m.Statement, c.Statement)
	c.NextStep = cmp.Or(step, errorcodes.Explain(c.Reason, advice.Message{}).NextStep, otherwise)
}

// then appends a sentence to the next step.
func (c *Concern) then(sentence string) { c.NextStep = advice.Sentence(c.NextStep) + " " + sentence }
