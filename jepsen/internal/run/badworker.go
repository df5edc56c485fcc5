package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/badworker"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// BadWorker floods the servers with one group's certificate. It checks that the leader stays, that another group loses no lease, and
// that an administrator's requests succeed.
func BadWorker(ctx context.Context, o *Options) error { return compose(ctx, o, badWorkerWorkload()) }

const (
	badGroup = "bad"
	// maxServerMiB bounds the peak memory of each server.
	maxServerMiB = 1024
)

func badWorkerWorkload() *Workload {
	return &Workload{
		Name: "bad-worker", Does: "a worker floods the servers, beside a healthy group and an administrator",
		New: func(env *Environment) Execution { return &badWorkerRun{Environment: env} },
		install: func(_ context.Context, _ *Options, cfg *cluster.Config) error {
			binary, err := filepath.Abs(cfg.Binary)
			cfg.Group = shardGroup
			cfg.Worker = func(name string) []string {
				return []string{
					binary, "run", shardGroup, "--shards", "6", "--name", name, "--lease", "4s", "--pid-namespace", "never", "--", "sleep", "86400",
				}
			}
			return err
		},
		Checks: []Check{checkHashes}, scripted: true, isolated: true,
	}
}

type badWorkerRun struct {
	*Environment
	bad   *badworker.Worker
	links *caller.Links
	// term and tokens are those from before the flood.
	term   uint64
	tokens string

	requests int
	slowest  time.Duration
}

// Prepare waits until the healthy group is balanced, and issues the certificate of the other.
func (b *badWorkerRun) Prepare(ctx context.Context) (err error) {
	if !b.cluster.TLS() {
		return errors.New("bad-worker needs TLS, because quotas belong to certificates; run it as root, with iproute2 and /dev/net/tun, " +
			"and without --plaintext")
	}
	id := b.cluster.Identity(badGroup)
	if err := errors.Join(b.cluster.CA.Issue(ctx, id, "worker", badGroup, 0), id.Trust(b.cluster.CA)); err != nil {
		return err
	}
	b.links, err = b.dial()
	if err != nil {
		return err
	}
	b.bad = &badworker.Worker{Group: badGroup, Addresses: b.cluster.Addresses(), Credentials: id.Credentials()}
	return sleep.Until(ctx, 2*time.Minute, func() (err error) {
		b.term, b.tokens, err = b.observe(ctx)
		return err
	})
}

// observe returns the term, and the owners and tokens of the healthy group. It fails unless each worker runs two shards.
func (b *badWorkerRun) observe(ctx context.Context) (term uint64, tokens string, err error) {
	page, err := weirv1.NewGroupsClient(b.admin).ListShards(ctx, &weirv1.ListShardsRequest{Group: shardGroup})
	if err != nil {
		return 0, "", err
	}
	running := map[string]int{}
	for _, s := range page.GetShards() {
		tokens += fmt.Sprintf(" %s:%s:%d", s.GetName(), s.GetNode(), s.GetToken())
		if s.GetWorking() {
			running[s.GetNode()]++
		}
	}
	for _, worker := range b.cluster.Agents {
		if running[b.cluster.Node(worker.Name)] != 2 {
			err = fmt.Errorf("the working shards of group %s are %v", shardGroup, running)
		}
	}
	return page.GetHeader().GetTerm(), tokens, err
}

// Load is the administrator, who reads and writes at each server in turn. No request is retried.
func (b *badWorkerRun) Load(ctx context.Context) error {
	return every(250*time.Millisecond, func(ctx context.Context) {
		groups, began := weirv1.NewGroupsClient(b.links.Conn(b.requests%b.links.Count())), time.Now()
		b.requests++
		call, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := groups.UpdateGroup(call, &weirv1.UpdateGroupRequest{
			Header: &weirv1.RequestHeader{RequestId: fmt.Sprint("administrator-", b.requests)}, Name: shardGroup,
		})
		if err == nil {
			_, err = groups.ListGroups(call, &weirv1.ListGroupsRequest{})
		}
		if err != nil && ctx.Err() == nil {
			b.summary.violate("request %d of the administrator has failed: %v", b.requests, err)
		}
		b.slowest = max(b.slowest, time.Since(began))
	})(ctx)
}

func (b *badWorkerRun) inject(ctx context.Context, _ *fault.Scheduler) error {
	flood, cancel := context.WithTimeout(ctx, cmp.Or(b.options.Time, sized(b.options, 10*time.Minute, 30*time.Second)))
	defer cancel()
	return b.bad.Run(flood)
}

// Settle compares the term and the tokens. A lost lease would have changed a token.
func (b *badWorkerRun) Settle(ctx context.Context) error {
	term, tokens, err := b.observe(ctx)
	if err != nil || tokens != b.tokens {
		b.summary.violate("the healthy group had%s, and has%s (%v)", b.tokens, tokens, err)
	}
	if term != b.term {
		b.summary.violate("the term has changed from %d to %d", b.term, term)
	}
	return ctx.Err()
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// Collect checks the servers' memory, and that each kind of misbehavior has reached its limit.
func (b *badWorkerRun) Collect(context.Context) error {
	for _, server := range b.cluster.Servers {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", server.PID()))
		match := peakMemory.FindSubmatch(text)
		if match == nil {
			return fmt.Errorf("read the memory of %s: %w", server.Name, cmp.Or(err, os.ErrNotExist))
		}
		kiB, _ := strconv.Atoi(string(match[1])) // the pattern matches only digits
		b.summary.note("%s has used up to %d MiB", server.Name, kiB>>10)
		if kiB>>10 > maxServerMiB {
			b.summary.violate("%s has used %d MiB; the bound is %d", server.Name, kiB>>10, maxServerMiB)
		}
	}
	b.summary.note("the administrator's slowest write and read took %v together", b.slowest.Round(time.Millisecond))
	b.summary.count("writes and reads of the administrator", float64(b.requests), 20)
	for _, count := range b.bad.Counts() {
		b.summary.count(count.Name, float64(count.Have), float64(count.Minimum))
	}
	return nil
}

func (*badWorkerRun) verify(context.Context, *evidence.Agents) error { return nil }
