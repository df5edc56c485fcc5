package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Target is a dispatcher that clients race for.
type Target struct {
	ID    uint64
	Table string
	// From and To bound its keys, in hexadecimal; an empty To has no end.
	From, To string
	Owner    string
}

// Contest maintains a few dispatchers that clients race for with every kind of operator. Each is replaced after Most
// requests, which keeps its history small enough for the linearizability checker.
type Contest struct {
	Changefeed string
	Nodes      []string
	// Keeper is the client that adds new tables, and drops those whose dispatchers have reached the request limit. If it is nil,
	// the tables stay as they are.
	Keeper *Client
	// Look lists the changefeed's dispatchers, except those being removed.
	Look func(context.Context) ([]Target, error)
	// Tables is the number of contested tables. Most is the request limit per dispatcher.
	Tables, Most int
	// Key encodes a number as an order-preserving hexadecimal key.
	Key func(int64) string
	// Removals is the number of removals per 1000 requests.
	Removals int
	// NoMerges disables merges. Still disables both splits and merges.
	NoMerges, Still bool

	// Board supplies recently admitted operators.
	Board *ClusterView

	mu       sync.Mutex
	targets  []Target
	requests map[uint64]int
}

// Run replaces exhausted tables until ctx is done.
func (c *Contest) Run(ctx context.Context) error {
	dropped, added := map[string]bool{}, 0
	keeper := &tableKeeper{client: c.Keeper, changefeed: c.Changefeed}
	for ctx.Err() == nil {
		list, err := c.Look(ctx)
		if err != nil { // there is no leader right now
			sleep.For(ctx, 50*time.Millisecond)
			continue
		}
		for _, table := range c.updateTargets(list) {
			if !dropped[table] && c.Keeper != nil {
				dropped[table] = true
				err = errors.Join(err, keeper.changeTable(ctx, history.DropTable, table))
			}
		}
		for range c.missing(list) {
			added++
			err = errors.Join(err, keeper.changeTable(ctx, history.AddTable, fmt.Sprintf("prize%05d", added)))
		}
		if err != nil {
			return err
		}
		sleep.For(ctx, 150*time.Millisecond)
	}
	return nil
}

// updateTargets replaces the dispatcher list and returns the tables whose dispatchers have all reached the request limit.
func (c *Contest) updateTargets(list []Target) (done []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.requests == nil {
		c.requests = map[uint64]int{}
	}
	c.targets = c.targets[:0]
	open, all := map[string]bool{}, map[string]bool{}
	for _, p := range list {
		all[p.Table] = true
		if c.requests[p.ID] < c.Most {
			open[p.Table] = true
			c.targets = append(c.targets, p)
		}
	}
	slices.SortFunc(c.targets, func(a, b Target) int { return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.From, b.From)) })
	for table := range all {
		if !open[table] {
			done = append(done, table)
		}
	}
	slices.Sort(done)
	return done
}

// missing returns how many tables must be added so that Tables of them have a dispatcher below the request limit.
func (c *Contest) missing(list []Target) int {
	if c.Keeper == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(0, c.Tables-c.tablesOf(c.belowLimit(list)))
}

// belowLimit returns the targets that may get further requests. It requires the lock.
func (c *Contest) belowLimit(list []Target) []Target {
	return slices.DeleteFunc(slices.Clone(list), func(p Target) bool { return c.requests[p.ID] >= c.Most })
}

// Choose generates a client's next request.
func (c *Contest) Choose(client *Client) (history.Spec, bool) {
	r := client.Rand
	c.mu.Lock()
	defer c.mu.Unlock()
	open := c.belowLimit(c.targets)
	if len(open) == 0 || c.tablesOf(open) < c.Tables/2 { // wait for new tables, or all clients would race for the few that remain
		return history.Spec{}, false
	}
	at := r.IntN(len(open))
	p := open[at]
	c.requests[p.ID]++
	if r.IntN(1000) < c.Removals {
		return history.Spec{Kind: history.Remove, Dispatcher: p.ID}, true
	}
	spec := history.Spec{Kind: history.Move, Dispatcher: p.ID, To: c.Nodes[r.IntN(len(c.Nodes))]}
	switch roll := r.IntN(100); {
	case roll < 30:
		spec.FromAny = true
	case roll < 50:
		spec.From = p.Owner
	case roll < 55: // a move that expects no owner acts as an add
	case roll < 60 && !c.Still && c.partsOf(p.Table) < 4:
		if key, ok := c.keyInside(r, p); ok {
			return history.Spec{Kind: history.Split, Dispatcher: p.ID, Keys: []string{key}}, true
		}
	case roll < 66 && !c.NoMerges && !c.Still && at+1 < len(open) && open[at+1].Table == p.Table:
		c.requests[open[at+1].ID]++
		return history.Spec{Kind: history.Merge, Sources: []uint64{open[at+1].ID, p.ID}}, true
	case roll < 82 || client.NoCancel:
		spec.Kind = history.Add
	default:
		operator, known := c.Board.Operator(r)
		return history.Spec{Kind: history.Cancel, Operator: operator}, known
	}
	return spec, true
}

// ChooseRead generates a read of a contested dispatcher. It counts toward the request limit.
func (c *Contest) ChooseRead(r *rand.Rand) (history.Spec, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.targets) == 0 {
		return history.Spec{}, false
	}
	p := c.targets[r.IntN(len(c.targets))]
	if c.requests[p.ID] >= c.Most {
		return history.Spec{}, false
	}
	c.requests[p.ID]++
	return history.Spec{Kind: history.ReadDispatcher, Dispatcher: p.ID}, true
}

func (c *Contest) tablesOf(list []Target) int {
	tables := map[string]bool{}
	for _, p := range list {
		tables[p.Table] = true
	}
	return len(tables)
}

func (c *Contest) partsOf(table string) (n int) {
	for _, p := range c.targets {
		if p.Table == table {
			n++
		}
	}
	return n
}

// keyInside finds a key between the bounds.
func (c *Contest) keyInside(r *rand.Rand, p Target) (string, bool) {
	for range 8 {
		key := c.Key(r.Int64N(1 << 20))
		if strings.Compare(key, p.From) > 0 && (p.To == "" || key < p.To) {
			return key, true
		}
	}
	return "", false
}
