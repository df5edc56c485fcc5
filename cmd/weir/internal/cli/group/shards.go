package group

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/fsm"
)

// ShardsPerRequest keeps a request of the longest names within the size limit, and lets leases be renewed between requests.
const ShardsPerRequest = 1000

// shardChange holds the arguments that group add, drop and park share.
type shardChange struct {
	call.Mutation

	Group string   `arg:"" help:"Name of the group."`
	Shard []string `arg:"" optional:"" sep:"none" help:"Names of the shards."`
	File  string   `placeholder:"FILE" help:"Read names from this file, one per line; - is standard input. --timeout applies to each 1000 names."`
}

type groupAdd struct{ shardChange }

// Run adds shards.
func (c *groupAdd) Run(x *call.Call) error {
	return c.run(x, "added to", func(names []string) *weirv1.ChangeShardsRequest {
		return &weirv1.ChangeShardsRequest{Group: c.Group, Add: names}
	})
}

type groupDrop struct{ shardChange }

// Run removes shards.
func (c *groupDrop) Run(x *call.Call) error {
	return c.run(x, "dropped from", func(names []string) *weirv1.ChangeShardsRequest {
		return &weirv1.ChangeShardsRequest{Group: c.Group, Remove: names}
	})
}

type groupPark struct{ shardChange }

// Run parks shards.
func (c *groupPark) Run(x *call.Call) error {
	return c.run(x, "parked in", func(names []string) *weirv1.ChangeShardsRequest {
		return &weirv1.ChangeShardsRequest{Group: c.Group, Park: names}
	})
}

func (c *shardChange) run(x *call.Call, verb string, request func(names []string) *weirv1.ChangeShardsRequest) error {
	names, err := c.names(x)
	if err != nil {
		return err
	}
	if c.DryRun && len(names) > fsm.MaxShardsPerCommand {
		return call.Usage("--dry-run can check at most %d shards, and %d are named", fsm.MaxShardsPerCommand, len(names))
	}
	whole := request(names)
	whole.Header, err = x.Header(c.Mutation, names)
	if err != nil {
		return err
	}
	return x.Mutate(c.Mutation, whole, func(context.Context) error {
		var last *weirv1.ResponseHeader
		sent, changed, noted := 0, uint64(0), time.Now()
		for batch := range slices.Chunk(names, ShardsPerRequest) {
			req := request(batch)
			r, err := sendBatch(x, req, whole.GetHeader(), sent)
			if err != nil {
				return afterRequests(err, sent, fmt.Sprintf("the first %d shards are done", sent))
			}
			last = r.GetHeader()
			sent += len(batch)
			changed += r.GetAdded() + uint64(len(req.GetRemove())+len(req.GetPark()))
			if time.Since(noted) >= time.Second && !x.AsJSON() {
				x.Note("weir: %d of %d shards are done", sent, len(names))
				noted = time.Now()
			}
		}
		existing := ""
		if int(changed) < sent {
			existing = fmt.Sprintf("; %d already existed", sent-int(changed))
		}
		done := call.Done{Group: c.Group, Shards: &changed}
		if len(whole.GetAdd()) == 0 {
			done.Warnings = x.Warn(x.Stragglers(c.Group))
		}
		if len(whole.GetPark()) > 0 {
			done.Warnings = append(done.Warnings, x.Warn(x.ParkingWarnings(c.Group))...)
		}
		return x.PrintDone(last, done, "%s %s group %s%s", call.Count(int(changed), "shard"), verb, c.Group, existing)
	})
}

// sendBatch sends the batch that follows the given number of names. The ids of later batches are derived from the command's, so
// repeating the command with --request-id completes it.
func sendBatch(x *call.Call, req *weirv1.ChangeShardsRequest, first *weirv1.RequestHeader, sent int) (*weirv1.ChangeShardsResponse, error) {
	req.Header = first
	if sent > 0 {
		req.Header = &weirv1.RequestHeader{RequestId: fmt.Sprintf("%.16x#%d", sha256.Sum256([]byte(first.GetRequestId())), sent), By: first.GetBy()}
	}
	ctx, cancel := context.WithTimeout(x.Context, x.Flags.Timeout)
	defer cancel()
	return x.API.ChangeShards(ctx, req)
}

// names returns the distinct names of the arguments and the file. It checks them all before any is sent.
func (c *shardChange) names(x *call.Call) ([]string, error) {
	for _, name := range c.Shard {
		if name == "-" {
			return nil, call.Usage("- is not the name of a shard").Next("to read names from standard input, use: --file -")
		}
		if err := fsm.CheckShardName(name); err != nil {
			return nil, call.Usage("%v", err)
		}
	}
	names := slices.Clone(c.Shard)
	if c.File != "" {
		text, err := cluster.ReadInput(x, call.ExpandHome(c.File))
		if err != nil {
			return nil, err
		}
		listed, err := parseShardNames(text)
		if err != nil {
			return nil, err
		}
		names = append(names, listed...)
	}
	if len(names) == 0 {
		return nil, call.Usage("no shard is named").Next("give names as arguments, or one per line with --file")
	}
	seen := make(map[string]bool, len(names))
	return slices.DeleteFunc(names, func(name string) bool {
		repeated := seen[name]
		seen[name] = true
		return repeated
	}), nil
}

// parseShardNames reads one name per line. Windows programs write byte order marks, UTF-16 and CRLF, none of which may end up in a
// name: the shard would look right and match no key.
func parseShardNames(raw []byte) (names []string, _ error) {
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), string(raw))
	if err != nil {
		return nil, call.Usage("the names cannot be decoded").Because("%v", err).Next("save the file as UTF-8")
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	for i, line := range strings.Split(text, "\n") {
		name := strings.TrimSpace(line)
		if name == "" {
			continue
		}
		if err := fsm.CheckShardName(name); err != nil {
			return nil, call.Usage("line %d: %v", i+1, err)
		}
		names = append(names, name)
	}
	return names, nil
}

// afterRequests adds to an error what the command's earlier requests have applied, unless it has sent nothing.
func afterRequests(err error, sent int, applied string) error {
	if sent == 0 {
		return err
	}
	e := call.Classify(err)
	m := e.Parts()
	m.Summary = applied + ", but then: " + call.SummaryOf(e)
	return call.Saying(*e, m)
}
