package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/raftnode"
)

// LogGroup reads the Raft log of a running cluster or of a stopped server.
type LogGroup struct {
	call.Connection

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
func (c *logReplay) Run(x *call.Call) error {
	if c.DataDir == "" {
		return x.WithClient(func(ctx context.Context, api *client.Client) error {
			s, err := api.StateAt(ctx, c.To, x.Read())
			if err != nil {
				return err
			}
			return state(x, new(show.StateRow(s)))
		})
	}
	return offline(x, c.DataDir, func(ctx context.Context, o *raftnode.Offline) error {
		to := c.To
		if to == 0 {
			var err error
			_, to, err = o.Range()
			if err != nil {
				return err
			}
			x.Note("weir: the last entries of this log may be uncommitted; compare with the other servers")
		}
		view, err := o.StateAt(ctx, to)
		if err != nil {
			return err
		}
		return state(x, new(show.StateRow(server.Summary(view))))
	})
}

func state(x *call.Call, s *show.State) error {
	if x.AsJSON() {
		return x.JSON(s)
	}
	return x.PrintFacts(s.Pairs())
}

// offline opens a stopped server's data directory. An unusable directory is a failure; an index out of range is a rejection.
func offline(x *call.Call, dir string, do func(ctx context.Context, o *raftnode.Offline) error) (err error) {
	o, err := raftnode.OpenOffline(dir)
	if err != nil {
		return call.Failed("%v", err)
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	err = do(x.Context, o)
	if e, ok := errors.AsType[*raftnode.IndexError](err); ok {
		return call.Saying(client.Error{Class: client.Rejected, Reason: e.Code.String(), Facts: map[string]string{}, Err: err}, advice.Of(e))
	}
	return err
}

type logShow struct {
	dataDir

	From uint64 `placeholder:"INDEX" help:"First entry. Default: the oldest retained."`
	To   uint64 `placeholder:"INDEX" help:"Last entry. Default: the newest."`
}

// Run prints log entries.
func (c *logShow) Run(x *call.Call) error {
	if c.DataDir == "" {
		return call.Usage("--data-dir is missing").
			Next("use the data directory of a stopped server; for a running cluster, use: weir log list")
	}
	return offline(x, c.DataDir, func(ctx context.Context, o *raftnode.Offline) error {
		first, last, err := o.LogRange()
		if err != nil {
			return err
		}
		if last == 0 {
			return x.JSONOrLine(map[string]any{"entries": []show.Record{}}, "the log is empty")
		}
		return records(x, o.Entries(ctx, cmp.Or(c.From, first), cmp.Or(c.To, last)))
	})
}

// records streams log entries as text, or prints them as one JSON document.
func records(x *call.Call, entries iter.Seq2[raftnode.Record, error]) error {
	rows := []show.Record{}
	for r, err := range entries {
		if err != nil {
			return err
		}
		row := show.RecordRow(r.Index, r.Term, r.Kind.String(), r.Entry)
		if x.AsJSON() {
			rows = append(rows, row)
		} else if err := record(x, &row); err != nil {
			return err
		}
	}
	if x.AsJSON() {
		return x.JSON(map[string]any{"entries": rows})
	}
	return nil
}

func record(x *call.Call, r *show.Record) error {
	if len(r.Commands) == 0 {
		return x.PrintLine("%d  term %d  %s", r.Index, r.Term, r.Kind)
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
		if err := x.PrintLine("%s", line); err != nil {
			return err
		}
	}
	return nil
}
