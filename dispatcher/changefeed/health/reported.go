package health

import (
	"cmp"
	"strings"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// explain takes the cause, the next step and the statement from a message that goes with c.Reason. otherwise is the next step if
// neither the message nor the catalog of reason codes has one, as with the codes of a user's own worker.
func (c *Concern) explain(m advice.Message, otherwise string) {
	if m.Statement != "" {
		c.Statement, m.Statement = m.Statement, ""
		m.NextStep = strings.TrimSuffix(cmp.Or(m.NextStep, "repair it"), ".") + " with the statement below"
	}
	m = errorcodes.Explain(c.Reason, m)
	c.Cause = m.Summary
	if m.Cause != "" {
		c.Cause = advice.Sentence(m.Summary) + " " + m.Cause
	}
	c.NextStep = cmp.Or(m.NextStep, otherwise)
}

// then appends a sentence to the next step.
func (c *Concern) then(sentence string) { c.NextStep = advice.Sentence(c.NextStep) + " " + sentence }
