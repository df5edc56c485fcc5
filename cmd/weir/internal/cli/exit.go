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
	ExitFailed     = 1 // a fault, or a check that found something wrong
	ExitUsage      = 2 // the command makes no sense as written
	ExitRejected   = 3 // a rule said no; nothing was changed
	ExitNotReached = 4 // nobody could be asked, or nothing was proposed
	ExitUnknown    = 5 // it may have been carried out
)

// faultCodes are those of a server that must not go on, one for each cause.
const faultCodes = 70

type exitCoder interface {
	error
	ExitCode() int
}

// Code is the exit code for an error; 0 for none.
func Code(err error) int {
	if err == nil {
		return ExitOK
	}
	if e, ok := errors.AsType[exitCoder](err); ok && e.ExitCode() >= faultCodes {
		return e.ExitCode()
	}
	switch explain(err).Class {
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

// usage is an error of class Usage.
func usage(format string, args ...any) error {
	return &plane.Error{Class: plane.Usage, Text: fmt.Sprintf(format, args...)}
}

// failed is an error of class Failed.
func failed(format string, args ...any) error {
	return &plane.Error{Class: plane.Failed, Text: fmt.Sprintf(format, args...)}
}

// explain classifies an error that may come from anywhere.
func explain(err error) *plane.Error {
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
		return &plane.Error{Class: plane.NotReached, Reason: "DEADLINE", Text: "the answer was not there in time; try again, or wait longer with --timeout", Err: err}
	default:
		return &plane.Error{Class: plane.Failed, Text: err.Error(), Err: err}
	}
}

// classOf translates what the client says of a request.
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
	e := withAdvice(explain(err))
	again := x.sent.again(e)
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
	if facts := factWords(e.Facts); facts != "" {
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

// shownFacts are those that people may want beside the sentence, in this order; JSON has all of them.
func shownFacts() []string {
	return []string{
		"operator", "operator_kind", "operator_result", "dispatcher", "node", "incarnation", "epoch", "changefeed", "table",
		"leader", "leader_address", "index", "retry_after_ms",
	}
}

func factWords(facts map[string]string) string {
	var words []string
	for _, name := range shownFacts() {
		if value := facts[name]; value != "" {
			words = append(words, name+"="+factValue(name, value))
		}
	}
	return strings.Join(words, " ")
}

// factValue spells tokens as everywhere else; they travel as decimal numbers.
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
