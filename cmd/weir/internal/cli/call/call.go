package call

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/dev"
	"github.com/weir-project/weir/cmd/weir/internal/logging"
	"github.com/weir-project/weir/cmd/weir/internal/serve"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/fsm"
)

// Env holds the commands' external dependencies.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Terminal is true if Stdout is a terminal, which allows redrawing.
	Terminal bool
	// Interactive is true if a person has typed the command, and can answer a question.
	Interactive bool
	// User is recorded as the requester, for display only.
	User string
	// Getenv reads the environment, which is empty if Getenv is nil.
	Getenv func(string) string
	// Certificates is the directory [PackagedCertificates], or empty to ignore it.
	Certificates string
	// Connect opens a client to the servers.
	Connect func(client.Config) (*client.Client, error)
	// Server and Agent run until their context is canceled.
	Server func(ctx context.Context, c serve.ServerConfig) error
	Agent  func(ctx context.Context, c serve.AgentConfig) error
	// Supervise runs an agent as a child process and returns its exit code.
	Supervise func(c serve.SuperviseConfig) (int, error)
	Dev       func(ctx context.Context, c dev.Config) error
}

// Connection holds the flags of commands that connect to a cluster.
type Connection struct {
	Servers []string      `env:"WEIR_SERVERS" placeholder:"HOST:PORT" help:"Server addresses. Default: those found in --dir, or else the default ports of weir dev."`
	Dir     string        `env:"WEIR_DIR" type:"path" placeholder:"DIR" help:"Connect to the weir dev that runs in this directory."`
	Timeout time.Duration `default:"10s" help:"Timeout for the whole command."`
	Output  string        `short:"o" enum:"table,json" default:"table" help:"Output format: table or json."`
	Stale   bool          `help:"Allow stale reads from the first server that responds."`

	TLSFlags
}

// AfterApply is a kong hook that stores the parsed flags in the call.
func (c *Connection) AfterApply(x *Call) error {
	x.Flags = c
	if c.Timeout <= 0 {
		return Usage("--timeout %s is invalid", c.Timeout).Next("use a positive duration, for example 10s")
	}
	c.UsePackagedCertificate(x, x.Env.Certificates)
	return nil
}

// Mutation holds the flags of commands that change the cluster.
type Mutation struct {
	RequestID string `placeholder:"ID" help:"Idempotency key: the same command with the same id is applied once and returns its first response. Default: a new id."`
	DryRun    bool   `help:"Show whether the request would be accepted, without applying it."`
	At        uint64 `placeholder:"INDEX" help:"With --dry-run: use the state after this log entry. Default: the current state."`
	Yes       bool   `help:"Do not ask before stopping live work. Scripts are never asked."`
}

// Call holds the state of one CLI invocation.
type Call struct {
	context.Context //nolint:containedctx // a call lives for one command

	Env   Env
	Args  []string // the command line
	Line  *kong.Context
	Flags *Connection
	API   *client.Client
	Sent  request
	// Config is empty except in a server or agent.
	Config configuration
	// LocalWarnings were found while planning a request on this machine.
	LocalWarnings []*weirv1.Problem
	// noAgent is the cluster's explanation of why a request has to be planned on this machine.
	noAgent string
	// EndsAt is when --timeout expires, counted from the first call to the cluster.
	EndsAt time.Time
	// Log replaces standard error in a server, agent or supervisor. heldNotes wait until its format is known.
	Log       *logging.Log
	heldNotes []string
}

// AsJSON reports whether the output is a JSON document.
func (x *Call) AsJSON() bool { return x.Flags != nil && x.Flags.Output == "json" }

// Read returns the read options that --stale selects.
func (x *Call) Read() *weirv1.ReadOptions {
	if x.Flags.Stale {
		return &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}
	}
	return &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_LINEARIZABLE}
}

// Connect opens the client, once.
func (x *Call) Connect() (*client.Client, error) {
	if x.API != nil {
		return x.API, nil
	}
	addresses, err := x.Flags.Addresses()
	if err != nil {
		return nil, err
	}
	x.API, err = x.Env.Connect(client.Config{
		Addresses: addresses, By: x.Env.User, TLS: client.TLSFiles(x.Flags.Files()),
		Call: x.Flags.Timeout, Try: min(time.Second, x.Flags.Timeout/3),
	})
	return x.API, err
}

// Addresses returns the servers from --servers, else from --dir, else the defaults of weir dev.
func (c *Connection) Addresses() ([]string, error) {
	if len(c.Servers) > 0 {
		for _, a := range c.Servers {
			if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
				return nil, Usage("--servers %q is invalid", a).Next("use HOST:PORT, or a comma-separated list of them")
			}
		}
		return c.Servers, nil
	}
	if c.Dir != "" {
		s, err := dev.ReadState(c.Dir)
		if err != nil {
			return nil, Usage("--dir %s: %v", c.Dir, err).Next("use the directory that weir dev printed at startup")
		}
		return s.Servers, nil
	}
	return dev.DefaultAddresses(), nil
}

// WithDeadline returns a context bounded by --timeout. All calls of one command share the deadline.
func (x *Call) WithDeadline() (context.Context, context.CancelFunc) {
	if x.EndsAt.IsZero() {
		x.EndsAt = time.Now().Add(x.Flags.Timeout)
	}
	return context.WithDeadline(x.Context, x.EndsAt)
}

// WithClient connects and calls do under the command's deadline.
func (x *Call) WithClient(do func(ctx context.Context, api *client.Client) error) error {
	api, err := x.Connect()
	if err != nil {
		return err
	}
	ctx, cancel := x.WithDeadline()
	defer cancel()
	return x.Sent.buildFailed(do(ctx, api))
}

// JSON prints one document.
func (x *Call) JSON(v any) error { return PrintJSON(x.Env.Stdout, v, "  ") }

// PrintJSON writes one document, in which no character can control a terminal.
func PrintJSON(w io.Writer, v any, indent string) error {
	var document strings.Builder
	e := json.NewEncoder(&document)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	if err := e.Encode(v); err != nil {
		return err
	}
	_, err := io.WriteString(w, terminal.EscapeJSON(document.String()))
	return err
}

// PrintLine prints a line on standard output, with its arguments escaped.
func (x *Call) PrintLine(format string, args ...any) error {
	_, err := fmt.Fprintln(x.Env.Stdout, terminal.Sprintf(format, args...))
	return err
}

// Done is the JSON output of a successful mutation.
type Done struct {
	RequestID string `json:"request_id"`
	// Index is the log entry that applied the request.
	Index    uint64 `json:"index,omitempty"`
	Replayed bool   `json:"replayed"`
	// These fields identify the objects that the command changed or created.
	Changefeed   string `json:"changefeed,omitempty"`
	ChangefeedID uint64 `json:"changefeed_id,omitempty"`
	Run          uint64 `json:"run,omitempty"`
	Dispatcher   uint64 `json:"dispatcher,omitempty"`
	Operator     string `json:"operator,omitempty"`
	Epoch        string `json:"epoch,omitempty"`
	Node         string `json:"node,omitempty"`
	Incarnation  string `json:"incarnation,omitempty"`
	// At is the start position of added tables, or the position up to which dropped tables were replicated.
	At string `json:"at,omitempty"`
	// Shards counts the shards of Group that were added, dropped or unparked.
	Group  string  `json:"group,omitempty"`
	Shards *uint64 `json:"shards,omitempty"`
	// Unpinned counts the pins that ended with a node.
	Unpinned uint64 `json:"unpinned,omitempty"`
	// Warnings are the problems that did not reject the request.
	Warnings []ProblemRow `json:"warnings,omitempty"`
}

// PrintDone prints the result of a mutation: d as JSON, or else the formatted line.
func (x *Call) PrintDone(h *weirv1.ResponseHeader, d Done, format string, args ...any) error {
	d.RequestID, d.Index = x.Sent.ID, max(d.Index, h.GetIndex())
	d.Replayed = d.Replayed || h.GetReplayed() || x.Sent.Decided()
	if x.AsJSON() {
		return x.JSON(d)
	}
	if d.Replayed && !x.Sent.generated {
		x.Note(ReplayNote)
	}
	return x.PrintLine(format, args...)
}

// ReplayNote goes to standard error, so that standard output is the same on every attempt.
const ReplayNote = "weir: this request was already applied; showing its first response"

// Token parses an epoch, operator id or incarnation. argument names it in errors.
func Token(argument, text string) (uint64, error) {
	v, err := fsm.ParseToken(text)
	if err != nil || v == 0 {
		return 0, Usage("%s %q is invalid", argument, text).
			Next("use GENERATION.SEQUENCE as weir prints it, for example 29700000.17")
	}
	return v, nil
}

// LimitNote warns that --limit truncated a list.
func (x *Call) LimitNote(more bool, shown int) {
	if more {
		x.Note("weir: showing the first %d; use --limit 0 to see all", shown)
	}
}

// Table prints a grid.
func (x *Call) Table(g *show.Grid, none string) error {
	columns, _ := terminal.Size(x.Env.Stdout)
	return g.PrintWithin(x.Env.Stdout, none, max(columns, show.Width))
}

// ParsePosition parses a position in a source's log. argument names it in errors.
func ParsePosition(argument, text string) (fsm.Position, error) {
	at, err := fsm.ParsePosition(text)
	if err != nil {
		return at, Usage("%s %q is invalid", argument, text).
			Next("use TS or TS/STAGE, where TS is a decimal number and STAGE is none, rows, ddl or sync")
	}
	return at, nil
}
