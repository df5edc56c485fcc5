package call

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

// PrintError prints an error on standard error, as text or as one JSON document.
func (x *Call) PrintError(err error) {
	e := withAdvice(withoutPasswords(Classify(err), x.Args))
	row := ErrorRow{
		Class: classNames[e.Class], Code: ExitCode(err), Reason: e.Reason, Message: e.Message, Facts: map[string]string{},
		RequestID: x.Sent.retryID(e),
	}
	row.Summary, row.Cause, row.NextStep = e.Explain()
	row.NextStep, row.Statement = x.nextStep(e, row.NextStep), e.Explanation.Statement
	if x.AsJSON() || x.Line == nil && asksForJSON(x.Args) {
		for name, value := range e.Facts {
			row.Facts[name] = FactValue(name, value)
		}
		row.Summary, _, _ = strings.Cut(row.Summary, "\n")
		_ = PrintJSON(x.Env.Stderr, map[string]ErrorRow{"error": row}, "") // there is nowhere to report a failure
		return
	}
	switch {
	case e.Class == client.Fault && e.Reason == "" && strings.Contains(e.Message, "\n"): // joined errors and quoted logs
		x.noteAt(hclog.Error, "weir: %s", terminal.Lines(terminal.EscapeRecord(strings.ReplaceAll(e.Message, "\n", "\n  "))))
	case x.Log != nil && (e.Class != client.Invalid || FlagsGiven(x.Line)["log-format"] == "json"): // one record of a process's log
		x.noteAt(hclog.Error, "weir: %s", e)
	default:
		prefix := "weir: "
		if e.Reason != "" {
			prefix += e.Reason + ": "
		}
		for _, line := range errorLines(prefix+SummaryOf(e), row.Cause, row.NextStep) {
			x.Note("%s", line)
		}
	}
	if facts := FormatFacts(e.Facts); facts != "" {
		x.Note("  Details:   %s", facts)
	}
	x.noteOrigins(e.Message)
}

// SummaryOf returns an error's summary as a clause that can continue a prefix. A server sends the parts as sentences, but begins the
// message with the summary as it was written.
func SummaryOf(e *client.Error) string {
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
func (x *Call) nextStep(e *client.Error, given string) string {
	switch again := x.Sent.retryID(e); {
	case e.Class == client.Unknown && again != "":
		if e.Reason == "OUTCOME_UNKNOWN" { // its advice is to repeat the request id, for which the command line has a flag
			given = ""
		}
		return strings.TrimSpace(given + " To learn the outcome, run the same command with: --request-id " + again)
	case e.Reason == identity.ReasonRequired && x.Flags != nil && needsRoot(x.Env.Certificates):
		return "To administer the package's server, run the command with sudo. " + given
	case given != "" || errors.Is(e, context.Canceled):
		return given
	case errors.Is(e, fs.ErrNotExist), errors.Is(e, fs.ErrPermission):
		return "Check that the path exists, and that this user may access it."
	case x.Line != nil && x.Line.Selected() != nil:
		return "Check the arguments against: weir help " + x.Line.Selected().Path()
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
		return Saying(advised, advice.Sayf("the cluster has a leader, but its API cannot be called").Because("%s", m.Problem()).
			Next("check the firewall and DNS for the leader's address. To get another leader, stop that server, or run: weir cluster transfer"))
	case "SERVER_FENCED", "NO_LEADER":
		if leader := e.Facts["leader"]; leader != "" && leader == e.Facts["server"] {
			break // it has won an election, so quorum is not lost
		}
		return Saying(advised, advice.Sayf("the cluster has probably lost its quorum, which stops all work").
			Because("no server that responded has a leader").
			Next("restart or reconnect servers until a majority is up, and keep their data directories. See which are down with: weir status"))
	case "NOT_READY":
		return Saying(advised, m.Next("if this persists, check that a majority of the servers is up"))
	case "UNREACHABLE":
		return Saying(advised, advice.With("no server responded in time", m.NextStep).Because("%s", m.Problem()).
			Next("check --servers or WEIR_SERVERS, and that the servers are running. If all are down, any worker's or agent's log and the alert "+
				"WeirAllServersDown say since when"))
	}
	return &advised
}

// asksForJSON reports whether a command line that could not be parsed has selected JSON output.
func asksForJSON(args []string) bool {
	for i, arg := range args {
		switch {
		case arg == "--":
			return false
		case arg == "-ojson", arg == "--output=json", arg == "json" && i > 0 && (args[i-1] == "-o" || args[i-1] == "--output"):
			return true
		}
	}
	return false
}
