package run

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/changelog"
)

// shuffler moves random dispatchers, and splits and merges those of pgbench_accounts.
type shuffler struct {
	*harness
	rand     *rand.Rand
	accounts int
	// moves counts admitted moves, and reshaped counts admitted splits and merges.
	moves, reshaped atomic.Int64
}

func (s *shuffler) counts() (moves, reshaped int) { return int(s.moves.Load()), int(s.reshaped.Load()) }

func (s *shuffler) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(200+s.rand.IntN(800)) * time.Millisecond):
		}
		s.once(ctx)
	}
}

// once submits one operator. Rejections are expected.
func (s *shuffler) once(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var all, accounts []*weirv1.Dispatcher
	for d, err := range s.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{PageSize: 500}) {
		if err != nil {
			return
		}
		all = append(all, d)
		if d.GetTable() == "pgbench_accounts" {
			accounts = append(accounts, d)
		}
	}
	if len(all) == 0 || len(accounts) == 0 {
		return
	}
	d := all[s.rand.IntN(len(all))]
	spec := &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: d.GetId(), FromAny: true, To: s.cluster.Agents[s.rand.IntN(len(s.cluster.Agents))].Name,
	}
	counted := &s.moves
	if s.rand.IntN(3) == 0 {
		spec, counted = s.reshape(accounts), &s.reshaped
	}
	if _, err := s.admin.AdmitOperator(ctx, spec); err == nil {
		counted.Add(1)
	}
}

// reshape splits a dispatcher of the accounts, or merges two neighbours when there are many.
func (s *shuffler) reshape(accounts []*weirv1.Dispatcher) *weirv1.OperatorSpec {
	slices.SortFunc(accounts, func(a, b *weirv1.Dispatcher) int {
		return bytes.Compare(a.GetSpan().GetStart(), b.GetSpan().GetStart())
	})
	const many = 6
	if at := s.rand.IntN(len(accounts)); len(accounts) >= many && at > 0 {
		return &weirv1.OperatorSpec{
			Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: []uint64{accounts[at-1].GetId(), accounts[at].GetId()},
		}
	}
	key := changelog.IntegerKey(int64(1 + s.rand.IntN(s.accounts)))
	at := len(accounts) - 1
	for bytes.Compare(key, accounts[at].GetSpan().GetStart()) < 0 {
		at--
	}
	return &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: accounts[at].GetId(), SplitKeys: [][]byte{key},
	}
}
