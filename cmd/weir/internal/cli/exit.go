package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/identity"
)

// Exit codes of the process, by class of error. They never change.
const (
	ExitOK         = 0
	ExitFailed     = 1 // an error or a failed check
	ExitUsage      = 2 // invalid command line
	ExitRejected   = 3 // request rejected; nothing was changed
	ExitNotReached = 4 // cluster unavailable; nothing was proposed
	ExitUnknown    = 5 // the request may have been applied
)

// minFatalCode is the base of the exit codes for a server's fatal conditions, one per cause.
const minFatalCode = 70

type exitCoder interface {
	error
	ExitCode() int
}

// Code returns the exit code for err, or 0 for nil.
func Code(err error) int {
	if err == nil {
		return ExitOK
	}
	if e, ok := errors.AsType[exitCoder](err); ok && e.ExitCode() >= minFatalCode {
		return e.ExitCode()
	}
	switch classify(err).Class {
	case plane.Usage:
		return ExitUsage
	case plane.Rejected:
		return ExitRejected
	case plane.NotReached:
		return ExitNotReached
	case plane.Unknown:
		return ExitUnknown
	case plane.Failed:
		return ExitFailed
	default:
		return ExitFailed
	}
}

// usage returns an error of class Usage.
func usage(format string, args ...any) error {
	return &plane.Error{Class: plane.Usage, Text: fmt.Sprintf(format, args...)}
}

// failed returns an error of class Failed.
func failed(format string, args ...any) error {
	return &plane.Error{Class: plane.Failed, Text: fmt.Sprintf(format, args...)}
}

// classify converts any error to a plane.Error.
func classify(err error) *plane.Error {
	if e, ok := errors.AsType[*plane.Error](err); ok {
		return e
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		return &plane.Error{
			Class: classOf(e.Class), Reason: e.Reason, Text: show.Message(e.Reason, e.Message, e.Facts), Facts: e.Facts, RequestTimeMS: e.RequestTimeMS, Err: err,
		}
	}
	if e, ok := errors.AsType[*identity.Error](err); ok {
		return &plane.Error{Class: plane.Failed, Reason: e.Reason, Text: e.Text, Err: err}
	}
	if e, ok := errors.AsType[*dispatcher.StopError](err); ok {
		return &plane.Error{Class: plane.Usage, Reason: e.Reason, Text: e.Text, Err: err}
	}
	switch {
	case errors.Is(err, context.Canceled):
		return &plane.Error{Class: plane.Failed, Text: "interrupted", Err: err}
	case errors.Is(err, context.DeadlineExceeded):
		return &plane.Error{Class: plane.NotReached, Reason: "DEADLINE", Text: "request timed out; retry, or raise --timeout", Err: err}
	default:
		return &plane.Error{Class: plane.Failed, Text: err.Error(), Err: err}
	}
}

// classOf maps the client's error class to the CLI's.
func classOf(c client.Class) plane.Class {
	switch c {
	case client.Rejected:
		return plane.Rejected
	case client.NotProposed:
		return plane.NotReached
	case client.Unknown:
		return plane.Unknown
	case client.Invalid:
		return plane.Usage
	case client.Fault:
		return plane.Failed
	default:
		return plane.Failed
	}
}

// printError prints an error on standard error, as text or as one JSON document.
func (x *call) printError(err error) {
	e := withAdvice(classify(err))
	again := x.sent.retryID(e)
	if x.asJSON() {
		facts := make(map[string]string, len(e.Facts))
		for name, value := range e.Facts {
			facts[name] = factValue(name, value)
		}
		row := errorRow{Class: e.Class.String(), Code: Code(err), Reason: e.Reason, Message: e.Text, Facts: facts, RequestID: again}
		_ = printJSON(x.env.Stderr, map[string]errorRow{"error": row}, "") // there is nowhere to report a failure
		return
	}
	if e.Class == plane.Failed && e.Reason == "" { // joined errors and quoted logs have several lines
		x.note("weir: %s", terminal.Lines(terminal.EscapeRecord(strings.ReplaceAll(e.Text, "\n", "\n  "))))
	} else {
		x.note("weir: %s", e)
	}
	if facts := formatFacts(e.Facts); facts != "" {
		x.note("  %s", facts)
	}
	if e.Class == plane.Unknown && again != "" {
		x.note("  to learn the outcome, run the same command with: --request-id %s", again)
	}
}

// withAdvice replaces a single server's advice to try again or elsewhere. By the time a command fails, the client has
// done both until the timeout.
func withAdvice(e *plane.Error) *plane.Error {
	advised := *e
	switch e.Reason {
	case "SERVER_FENCED", "NO_LEADER", "LEADER_UNREACHABLE":
		if leader := e.Facts["leader"]; leader != "" && leader == e.Facts["server"] {
			break // it has won an election, so quorum is not lost
		}
		advised.Text = "no server that responded has a leader, so quorum is probably lost; restart or reconnect servers until a majority is up, " +
			"and keep their data directories; see which are down or have a full disk with: weir cluster status --stale"
	case "NOT_READY":
		advised.Text += "; if this persists, check that a majority of the servers is up"
	case "UNREACHABLE":
		advised.Text += "; no server responded: check --servers or WEIR_SERVERS, and that the servers are running"
	}
	return &advised
}

// errorRow is an error with -o json.
type errorRow struct {
	Class     string            `json:"class"`
	Code      int               `json:"exit_code"`
	Reason    string            `json:"reason"`
	Message   string            `json:"message"`
	Facts     map[string]string `json:"facts"`
	RequestID string            `json:"request_id,omitempty"`
}

// shownFacts lists the facts in text output, in order. JSON output has all facts.
func shownFacts() []string {
	return []string{
		"operator", "operator_kind", "operator_result", "dispatcher", "node", "incarnation", "epoch", "changefeed", "table",
		"leader", "leader_address", "index", "retry_after_ms",
	}
}

func formatFacts(facts map[string]string) string {
	var words []string
	for _, name := range shownFacts() {
		if value := facts[name]; value != "" {
			words = append(words, name+"="+factValue(name, value))
		}
	}
	return strings.Join(words, " ")
}

// factValue formats tokens, which are decimal on the wire, as GENERATION.SEQUENCE.
func factValue(name, value string) string {
	var n uint64
	switch name {
	case "operator", "epoch", "incarnation":
		if _, err := fmt.Sscan(value, &n); err == nil {
			return show.Token(n)
		}
	}
	return value
}
