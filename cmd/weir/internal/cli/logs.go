package cli

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/raftnode"
)

// logGroup reads the Raft log of a running cluster or of a stopped server.
type logGroup struct {
	Connection

	List   logList   `cmd:"" help:"List a running cluster's log entries with their verdicts and changes."`
	Replay logReplay `cmd:"" help:"Rebuild and summarize the state at a log entry."`
	Show   logShow   `cmd:"" help:"Print log entries from a stopped server's data directory."`
}

// dataDir is the flag that the log commands share.
type dataDir struct {
	DataDir string `type:"path" placeholder:"DIR" help:"Data directory of a stopped server. It is not modified."`
}

type logReplay struct {
	dataDir

	To uint64 `placeholder:"INDEX" help:"Last log entry to apply. Default: the newest."`
}

// Run summarizes the state at a log index.
func (c *logReplay) Run(x *call) error {
	if c.DataDir == "" {
		return x.withClient(func(ctx context.Context, api *client.Client) error {
			s, err := api.StateAt(ctx, c.To, x.read())
			if err != nil {
				return err
			}
			row := show.StateRow(s)
			return x.state(&row)
		})
	}
	return x.offline(c.DataDir, func(ctx context.Context, o *raftnode.Offline) error {
		to := c.To
		if to == 0 {
			var err error
			_, to, err = o.Range()
			if err != nil {
				return err
			}
			x.note("weir: the last entries of this log may be uncommitted; compare with the other servers")
		}
		view, err := o.StateAt(ctx, to)
		if err != nil {
			return err
		}
		row := show.StateRow(server.Summary(view))
		return x.state(&row)
	})
}

func (x *call) state(s *show.State) error {
	if x.asJSON() {
		return x.json(s)
	}
	return x.printFacts(s.Pairs())
}

// offline opens a stopped server's data directory. An unusable directory is a failure; an index out of range is a rejection.
func (x *call) offline(dir string, do func(ctx context.Context, o *raftnode.Offline) error) (err error) {
	o, err := raftnode.OpenOffline(dir)
	if err != nil {
		return failed("%v", err)
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	err = do(x.Context, o)
	if e, ok := errors.AsType[*raftnode.IndexError](err); ok {
		return saying(client.Error{Class: client.Rejected, Reason: e.Code.String(), Facts: map[string]string{}, Err: err}, advice.Of(e))
	}
	return err
}

type logShow struct {
	dataDir

	From uint64 `placeholder:"INDEX" help:"First entry. Default: the oldest retained."`
	To   uint64 `placeholder:"INDEX" help:"Last entry. Default: the newest."`
}

// Run prints log entries.
func (c *logShow) Run(x *call) error {
	if c.DataDir == "" {
		return usage("--data-dir is missing").
			Next("use the data directory of a stopped server; for a running cluster, use: weir log list")
	}
	return x.offline(c.DataDir, func(ctx context.Context, o *raftnode.Offline) error {
		first, last, err := o.LogRange()
		if err != nil {
			return err
		}
		if last == 0 && x.asJSON() {
			return x.json(map[string]any{"entries": []show.Record{}})
		}
		if last == 0 {
			return x.printLine("the log is empty")
		}
		if c.From != 0 {
			first = c.From
		}
		if c.To != 0 {
			last = c.To
		}
		return x.records(o.Entries(ctx, first, last))
	})
}

// records streams log entries as text, or prints them as one JSON document.
func (x *call) records(entries iter.Seq2[raftnode.Record, error]) error {
	rows := []show.Record{}
	for r, err := range entries {
		if err != nil {
			return err
		}
		row := show.RecordRow(r.Index, r.Term, r.Kind.String(), r.Entry)
		if x.asJSON() {
			rows = append(rows, row)
		} else if err := x.record(&row); err != nil {
			return err
		}
	}
	if x.asJSON() {
		return x.json(map[string]any{"entries": rows})
	}
	return nil
}

func (x *call) record(r *show.Record) error {
	if len(r.Commands) == 0 {
		return x.printLine("%d  term %d  %s", r.Index, r.Term, r.Kind)
	}
	for _, c := range r.Commands {
		line := strings.Join(append([]string{fmt.Sprintf("%d  term %d  %s", r.Index, r.Term, c.Kind)}, c.Fields...), " ")
		if c.By != "" {
			line += "  by " + c.By
		}
		if c.RequestID != "" {
			line += "  request " + c.RequestID
		}
		if c.StampedTerm != 0 {
			line += fmt.Sprintf("  proposed in term %d: rejected", c.StampedTerm)
		}
		if err := x.printLine("%s", line); err != nil {
			return err
		}
	}
	return nil
}
