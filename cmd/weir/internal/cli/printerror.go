package cli

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
)

// printError prints an error on standard error, as text or as one JSON document.
func (x *call) printError(err error) {
	e := withAdvice(withoutPasswords(classify(err), x.args))
	row := errorRow{
		Class: classNames[e.Class], Code: exitCode(err), Reason: e.Reason, Message: e.Message, Facts: map[string]string{},
		RequestID: x.sent.retryID(e),
	}
	row.Summary, row.Cause, row.NextStep = e.Explain()
	row.NextStep, row.Statement = x.nextStep(e, row.NextStep), e.Explanation.Statement
	if x.asJSON() || x.line == nil && asksForJSON(x.args) {
		for name, value := range e.Facts {
			row.Facts[name] = factValue(name, value)
		}
		row.Summary, _, _ = strings.Cut(row.Summary, "\n")
		_ = printJSON(x.env.Stderr, map[string]errorRow{"error": row}, "") // there is nowhere to report a failure
		return
	}
	switch {
	case e.Class == client.Fault && e.Reason == "" && strings.Contains(e.Message, "\n"): // joined errors and quoted logs
		x.noteAt(hclog.Error, "weir: %s", terminal.Lines(terminal.EscapeRecord(strings.ReplaceAll(e.Message, "\n", "\n  "))))
	case x.log != nil && (e.Class != client.Invalid || flagsGiven(x.line)["log-format"] == "json"): // one record of a process's log
		x.noteAt(hclog.Error, "weir: %s", e)
	default:
		prefix := "weir: "
		if e.Reason != "" {
			prefix += e.Reason + ": "
		}
		for _, line := range errorLines(prefix+summaryOf(e), row.Cause, row.NextStep) {
			x.note("%s", line)
		}
	}
	if facts := formatFacts(e.Facts); facts != "" {
		x.note("  Details:   %s", facts)
	}
	x.noteOrigins(e.Message)
}

// summaryOf returns an error's summary as a clause that can continue a prefix. A server sends the parts as sentences, but begins the
// message with the summary as it was written.
func summaryOf(e *client.Error) string {
	summary := strings.TrimSuffix(e.Parts().Summary, ".")
	if written := e.Message[:min(len(summary), len(e.Message))]; strings.EqualFold(written, summary) {
		return written
	}
	return summary
}

// errorLines puts each part of an error on a line.
func errorLines(summary, cause, nextStep string) []string {
	lines := []string{summary}
	if cause != "" {
		lines = append(lines, "  Cause:     "+cause)
	}
	if nextStep != "" {
		lines = append(lines, "  Next step: "+nextStep)
	}
	return lines
}

// nextStep completes the next step that an error's message or reason has given, if any.
func (x *call) nextStep(e *client.Error, given string) string {
	switch again := x.sent.retryID(e); {
	case e.Class == client.Unknown && again != "":
		if e.Reason == "OUTCOME_UNKNOWN" { // its advice is to repeat the request id, for which the command line has a flag
			given = ""
		}
		return strings.TrimSpace(given + " To learn the outcome, run the same command with: --request-id " + again)
	case e.Reason == identity.ReasonRequired && x.flags != nil && needsRoot(x.env.Certificates):
		return "To administer the package's server, run the command with sudo. " + given
	case given != "" || errors.Is(e, context.Canceled):
		return given
	case errors.Is(e, fs.ErrNotExist), errors.Is(e, fs.ErrPermission):
		return "Check that the path exists, and that this user may access it."
	case x.line != nil && x.line.Selected() != nil:
		return "Check the arguments against: weir help " + x.line.Selected().Path()
	default:
		return "See: weir help"
	}
}

// withAdvice replaces a single server's advice to try again or elsewhere. By the time a command fails, the client has
// done both until the timeout.
func withAdvice(e *client.Error) *client.Error {
	readable := func(text string) string { return show.Message(e.Reason, text, e.Facts) }
	advised := *e
	advised.Message, advised.Explanation = readable(e.Message), e.Explanation.Map(readable)
	switch m := advised.Parts(); e.Reason {
	case "LEADER_UNREACHABLE":
		return saying(advised, advice.Sayf("the cluster has a leader, but its API cannot be called").Because("%s", m.Problem()).
			Next("check the firewall and DNS for the leader's address. To get another leader, stop that server, or run: weir cluster transfer"))
	case "SERVER_FENCED", "NO_LEADER":
		if leader := e.Facts["leader"]; leader != "" && leader == e.Facts["server"] {
			break // it has won an election, so quorum is not lost
		}
		return saying(advised, advice.Sayf("the cluster has probably lost its quorum, which stops all work").
			Because("no server that responded has a leader").
			Next("restart or reconnect servers until a majority is up, and keep their data directories. See which are down with: weir status"))
	case "NOT_READY":
		return saying(advised, m.Next("if this persists, check that a majority of the servers is up"))
	case "UNREACHABLE":
		return saying(advised, advice.With("no server responded in time", m.NextStep).Because("%s", m.Problem()).
			Next("check --servers or WEIR_SERVERS, and that the servers are running. If all are down, any worker's or agent's log and the alert "+
				"WeirAllServersDown say since when"))
	}
	return &advised
}
