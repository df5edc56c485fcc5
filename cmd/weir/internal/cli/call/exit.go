package call

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/raftnode"
)

// ExitCode returns the exit code of err's outcome class, or that of a server's fatal condition.
func ExitCode(err error) int {
	if fatal, ok := errors.AsType[*raftnode.FaultError](err); ok {
		return fatal.ExitCode()
	}
	return Classify(err).ExitCode()
}

// classNames are the outcome classes as JSON output spells them.
var classNames = map[client.Class]string{
	client.Fault: "failed", client.Invalid: "usage", client.Rejected: "rejected", client.NotProposed: "not_reached", client.Unknown: "unknown",
}

// Usage returns an error of class Invalid.
func Usage(format string, args ...any) *advice.Error {
	return CommandError(client.Invalid, "", format, args...)
}

// Failed returns an error of class Fault.
func Failed(format string, args ...any) *advice.Error {
	return CommandError(client.Fault, "", format, args...)
}

// CommandError returns one of the command's own errors, to which the caller can add a cause and a next step.
func CommandError(class client.Class, reason, format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error { return Saying(client.Error{Class: class, Reason: reason}, m) })
}

// Saying returns a copy of e with another message.
func Saying(e client.Error, m advice.Message) *client.Error {
	e.Message, e.Explanation = m.Line(), m
	return &e
}

// Classify gives the command's own errors the form of the cluster's, whose class it leaves unchanged.
func Classify(err error) *client.Error {
	if e, ok := errors.AsType[*client.Error](err); ok {
		if e.Message == "" {
			return Saying(*e, e.Explanation)
		}
		return e
	}
	if e, ok := errors.AsType[*identity.Error](err); ok {
		return Saying(client.Error{Class: client.Fault, Reason: e.Reason, Err: err}, e.Parts())
	}
	if e, ok := errors.AsType[*dispatcher.StopError](err); ok {
		class := client.Invalid
		if e.Reason == taskreason.SlotInUse || e.Reason == fsm.TableExists.String() { // as when an agent reports them
			class = client.Rejected
		}
		return Saying(client.Error{Class: class, Reason: e.Reason, Err: err}, e.Parts())
	}
	switch {
	case errors.Is(err, context.Canceled):
		return &client.Error{Class: client.Fault, Message: "interrupted", Err: err}
	case errors.Is(err, context.DeadlineExceeded):
		return Saying(client.Error{Class: client.NotProposed, Reason: "DEADLINE", Err: err}, advice.With("request timed out", "retry, or raise --timeout"))
	default:
		return Saying(client.Error{Class: client.Fault, Err: err}, advice.Of(err))
	}
}

// ErrorRow is an error with -o json.
type ErrorRow struct {
	Class     string            `json:"class"`
	Code      int               `json:"exit_code"`
	Reason    string            `json:"reason"`
	Message   string            `json:"message"`
	Summary   string            `json:"summary"`
	Cause     string            `json:"cause"`
	NextStep  string            `json:"next_step"`
	Statement string            `json:"statement,omitempty"`
	Facts     map[string]string `json:"facts"`
	RequestID string            `json:"request_id,omitempty"`
}

// shownFacts lists the facts in text output, in order. JSON output has all facts.
func shownFacts() []string {
	return []string{
		"operator", "operator_kind", "operator_result", "by", "dispatcher", "node", "incarnation", "epoch", "changefeed", "table",
		"leader", "leader_address", "index", "retry_after_ms",
	}
}

// FormatFacts returns an error's facts as one line.
func FormatFacts(facts map[string]string) string {
	if facts["group"] != "" || fsm.NodeName(facts["node"]).IsWorker() {
		return formatGroupFacts(facts)
	}
	var words []string
	for _, name := range shownFacts() {
		if value := facts[name]; value != "" {
			words = append(words, name+"="+FactValue(name, value))
		}
	}
	return strings.Join(words, " ")
}

// formatGroupFacts shows the facts in the words of groups. A token stays the integer that a worker has.
func formatGroupFacts(facts map[string]string) string {
	var words []string
	for _, fact := range [][2]string{
		{"operator", FactValue("operator", facts["operator"])},
		{"by", facts["by"]},
		{"group", facts["group"]},
		{"shard", facts["shard"]},
		{"worker", facts["node"]},
		{"token", facts["epoch"]},
		{"index", facts["index"]},
		{"retry_after_ms", facts["retry_after_ms"]},
	} {
		if fact[1] != "" {
			words = append(words, fact[0]+"="+fact[1])
		}
	}
	return strings.Join(words, " ")
}

// FactValue formats tokens, which are decimal on the wire, as GENERATION.SEQUENCE.
func FactValue(name, value string) string {
	var n uint64
	switch name {
	case "operator", "epoch", "incarnation":
		if _, err := fmt.Sscan(value, &n); err == nil {
			return show.Token(n)
		}
	}
	return value
}

// RejectedBy returns the error for a verdict that the command foresees itself.
func RejectedBy(v fsm.Verdict) error {
	var m advice.Message
	m.Summary, m.Cause, m.NextStep = v.Explain()
	return Saying(client.Error{Class: client.Rejected, Reason: v.Code()}, m)
}

// ExitedError requests an exit Code without an error message. It unwinds the parser after help, and carries a supervised agent's
// code.
type ExitedError struct{ Code int }

// Error is never printed.
func (e ExitedError) Error() string { return "exit " + strconv.Itoa(e.Code) }
