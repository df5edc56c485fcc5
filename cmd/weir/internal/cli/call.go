package cli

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
	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/cmd/weir/internal/serve"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/fsm"
)

// Env is what the commands need from outside.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Terminal: Stdout is one, so that a view may be redrawn.
	Terminal bool
	// User is who asks, for display.
	User string
	// Getenv reads the environment.
	Getenv func(string) string
	// Connect opens a client to the servers.
	Connect func(addresses []string, by string, timeout time.Duration, tls client.TLSFiles) (plane.Plane, error)
	// Server and Agent run until their context ends, Dev until the user is done.
	Server func(ctx context.Context, c serve.ServerConfig) error
	Agent  func(ctx context.Context, c serve.AgentConfig) error
	// Supervise runs an agent as a child process and returns its exit code.
	Supervise func(c serve.SuperviseConfig) (int, error)
	Dev       func(ctx context.Context, c dev.Config) error
}

// Connection are the flags of every command that asks the control plane.
type Connection struct {
	Servers []string      `env:"WEIR_SERVERS" placeholder:"HOST:PORT,..." help:"Addresses of servers. Default: those of the folder that --dir names, else the first ports of weir dev."`
	Dir     string        `env:"WEIR_DIR" type:"path" placeholder:"FOLDER" help:"Folder of a running weir dev, whose servers are asked."`
	Timeout time.Duration `default:"10s" help:"How long the whole command may take."`
	Output  string        `short:"o" enum:"table,json" default:"table" help:"How to print: table or json."`
	Stale   bool          `help:"Read from the server that answers first, however old its state is."`

	TLSFlags
}

// AfterApply notes the flags in the call; kong calls it when the line has been read.
func (c *Connection) AfterApply(x *call) error {
	x.flags = c
	if c.Timeout <= 0 {
		return usage("--timeout %s: want more than nothing, for example 10s", c.Timeout)
	}
	return nil
}

// Mutation are the flags of every command that changes something.
type Mutation struct {
	RequestID string `placeholder:"ID" help:"Idempotency key: the same command with the same id is applied once and returns its first response. Default: a new id."`
	DryRun    bool   `help:"Only say what would become of it; nothing is changed."`
	At        uint64 `placeholder:"INDEX" help:"With --dry-run: on the state right after this log entry. Default: now."`
}

// call is one run of the program.
type call struct {
	context.Context //nolint:containedctx // a call is one command from start to end, and the context is its time

	env   Env
	args  []string // the command line
	line  *kong.Context
	flags *Connection
	plane plane.Plane
	sent  request
	// deadline is when --timeout expires, counted from the first call to the cluster.
	deadline time.Time
}

// asJSON says whether the answer is for scripts.
func (x *call) asJSON() bool { return x.flags != nil && x.flags.Output == "json" }

// read are the options of reads.
func (x *call) read() *weirv1.ReadOptions {
	if x.flags.Stale {
		return &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}
	}
	return &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_LINEARIZABLE}
}

// connect opens the client, once.
func (x *call) connect() (plane.Plane, error) {
	if x.plane != nil {
		return x.plane, nil
	}
	addresses, err := x.flags.addresses()
	if err != nil {
		return nil, err
	}
	p, err := x.env.Connect(addresses, x.env.User, x.flags.Timeout, client.TLSFiles(x.flags.files()))
	if err != nil {
		return nil, err
	}
	x.plane = p
	return p, nil
}

// addresses are those of the flags, of the folder, or of the first weir dev on this machine.
func (c *Connection) addresses() ([]string, error) {
	if len(c.Servers) > 0 {
		for _, a := range c.Servers {
			if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
				return nil, usage("--servers %q: want HOST:PORT, several of them with commas between", a)
			}
		}
		return c.Servers, nil
	}
	if c.Dir != "" {
		s, err := dev.ReadState(c.Dir)
		if err != nil {
			return nil, usage("--dir %s: %v; name the folder that weir dev printed at its start", c.Dir, err)
		}
		return s.Servers, nil
	}
	return dev.DefaultAddresses(), nil
}

// limited is the context of a command that has to end by itself.
func (x *call) limited() (context.Context, context.CancelFunc) {
	if x.deadline.IsZero() {
		x.deadline = time.Now().Add(x.flags.Timeout)
	}
	return context.WithDeadline(x.Context, x.deadline)
}

// ask connects and calls do within the time limit.
func (x *call) ask(do func(ctx context.Context, p plane.Plane) error) error {
	p, err := x.connect()
	if err != nil {
		return err
	}
	ctx, cancel := x.limited()
	defer cancel()
	return x.sent.buildFailed(ctx, p, do(ctx, p))
}

// json prints one document.
func (x *call) json(v any) error { return printJSON(x.env.Stdout, v, "  ") }

func printJSON(w io.Writer, v any, indent string) error {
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

// say prints a line on standard output, with its arguments escaped.
func (x *call) say(format string, args ...any) error {
	_, err := fmt.Fprintln(x.env.Stdout, terminal.Sprintf(format, args...))
	return err
}

// note is say for standard error.
func (x *call) note(format string, args ...any) {
	_, _ = fmt.Fprintln(x.env.Stderr, terminal.Sprintf(format, args...))
}

// Done is the answer to a command that changed something.
type Done struct {
	RequestID string `json:"request_id"`
	// Index is the log entry that decided it.
	Index    uint64 `json:"index,omitempty"`
	Replayed bool   `json:"replayed"`
	// Changefeed, Dispatcher, Operator, Epoch, Node and Incarnation are what the command was about or made.
	Changefeed   string `json:"changefeed,omitempty"`
	ChangefeedID uint64 `json:"changefeed_id,omitempty"`
	Run          uint64 `json:"run,omitempty"`
	Dispatcher   uint64 `json:"dispatcher,omitempty"`
	Operator     string `json:"operator,omitempty"`
	Epoch        string `json:"epoch,omitempty"`
	Node         string `json:"node,omitempty"`
	Incarnation  string `json:"incarnation,omitempty"`
	// At is the position where tables begin that were added, or up to which those are complete that were dropped.
	At string `json:"at,omitempty"`
}

// done prints the answer: the document, or the sentence.
func (x *call) done(h *weirv1.ResponseHeader, d Done, format string, args ...any) error {
	d.RequestID, d.Index = x.sent.id, max(d.Index, h.GetIndex())
	d.Replayed = d.Replayed || h.GetReplayed() || x.sent.decided()
	if x.asJSON() {
		return x.json(d)
	}
	if d.Replayed {
		x.note(replayNote)
	}
	return x.say(format, args...)
}

// replayNote goes to standard error, so that standard output is the same on every attempt.
const replayNote = "weir: this request was already applied; showing its first response"

// token reads an id that people give.
func token(what, text string) (uint64, error) {
	v, err := fsm.ParseToken(text)
	if err != nil || v == 0 {
		return 0, usage("%s %q: want GENERATION.SEQUENCE as weir prints it, for example 29700000.17", what, text)
	}
	return v, nil
}

// limitNote says that a list was cut.
func (x *call) limitNote(more bool, shown int) {
	if more {
		x.note("weir: there are more than these %d; --limit 0 shows all", shown)
	}
}

// table prints a grid.
func (x *call) table(g *show.Grid, none string) error { return g.Print(x.env.Stdout, none) }
