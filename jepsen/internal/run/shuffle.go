package run

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/changelog"
)

// shuffler moves random dispatchers, and splits and merges those of pgbench_accounts.
type shuffler struct {
	*Environment
	rand     *rand.Rand
	accounts int
	// moves counts admitted moves, and reshaped counts admitted splits and merges.
	moves, reshaped atomic.Int64
}

// once submits one operator. Rejections are expected.
func (s *shuffler) once(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	all, err := s.Observer.dispatchers(ctx)
	accounts := slices.DeleteFunc(slices.Clone(all), func(d *weirv1.Dispatcher) bool { return d.GetTable() != "pgbench_accounts" })
	if err != nil || len(accounts) == 0 {
		return
	}
	d := all[s.rand.IntN(len(all))]
	spec := &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: d.GetId(), FromAny: true,
		To: s.cluster.Agents[s.rand.IntN(len(s.cluster.Agents))].Name,
	}
	counted := &s.moves
	if s.rand.IntN(3) == 0 {
		spec, counted = s.reshape(accounts), &s.reshaped
	}
	if _, err := s.admin.AdmitOperator(ctx, spec); err == nil {
		counted.Add(1)
	}
}

// reshape returns a split of a dispatcher of pgbench_accounts, or a merge of two neighbors if the table has many.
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
