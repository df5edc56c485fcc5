package outcome

import (
	"strings"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// These facts hold the parts of an error's message.
const (
	FactSummary   = "summary"
	FactCause     = "cause"
	FactNextStep  = "next_step"
	FactStatement = "statement"
)

// maxPart bounds each part, in bytes. A message can quote a long name, and some gRPC clients accept only 8 KiB of trailers.
const maxPart = 700

// AddExplanation adds the parts of a message to its facts.
func AddExplanation(facts map[string]string, reason string, m advice.Message) {
	m = errorcodes.Explain(reason, m)
	if m.Statement != "" && len(m.Statement) <= maxPart {
		facts[FactStatement] = m.Statement
	}
	for name, part := range map[string]string{FactSummary: m.Summary, FactCause: m.Cause, FactNextStep: m.NextStep} {
		if len(part) > maxPart {
			part = part[:maxPart] + "..."
		}
		if part != "" {
			facts[name] = strings.ToValidUTF8(part, "")
		}
	}
}

// TakeExplanation removes the parts of a message from its facts, and returns them.
func TakeExplanation(facts map[string]string, message string) advice.Message {
	m := advice.Message{Summary: facts[FactSummary], Cause: facts[FactCause], NextStep: facts[FactNextStep], Statement: facts[FactStatement]}
	m.NextStep = strings.TrimSuffix(m.NextStep, ": "+m.Statement)
	for _, name := range []string{FactSummary, FactCause, FactNextStep, FactStatement} {
		delete(facts, name)
	}
	return m.OrParse(message)
}
