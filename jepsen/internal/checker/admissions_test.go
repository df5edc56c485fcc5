package checker_test

import (
	"iter"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/model"
)

const gen = 1 << 36

// raceLog is a log in which request a places dispatcher 1 on n1, and request b loses the race.
func raceLog() iter.Seq2[*model.Entry, error] {
	commands := []model.Command{
		{Kind: "begin-term"},
		{Kind: "begin-generation", Fields: []string{"generation=1", "why=bootstrap"}},
		{Kind: "register-node", Fields: []string{"node=n1"}},
		{Kind: "create-changefeed", Fields: []string{"name=f", "sink=s", "tables=[{schema=public name=t}]"}},
		{Kind: "admit-operator", Fields: []string{"op=add", "dispatcher=1", "to=n1"}, RequestID: "a"},
		{Kind: "admit-operator", Fields: []string{"op=add", "dispatcher=1", "to=n1"}, RequestID: "b"},
	}
	return func(yield func(*model.Entry, error) bool) {
		for i, c := range commands {
			if !yield(&model.Entry{Index: uint64(i + 1), Term: 1, Commands: []model.Command{c}}, nil) {
				return
			}
		}
	}
}

func won(change ...func(*history.Operation)) *history.Operation {
	o := op("a", 1, 9, 5)
	o.Answer.Operator, o.Answer.Epoch = gen+1, gen+2
	for _, f := range change {
		f(o)
	}
	return o
}

func lost(change ...func(*history.Operation)) *history.Operation {
	o := op("b", 2, 9, 6, rejected("OPERATOR_EXISTS", gen+1))
	for _, f := range change {
		f(o)
	}
	return o
}

// sawRunning returns a read of dispatcher 1 that shows the state after entry 5.
func sawRunning(index uint64, call, end int64) *history.Operation {
	return &history.Operation{
		Client: "r", Call: call, Return: end, Spec: history.Spec{Kind: history.ReadDispatcher, Dispatcher: 1},
		Answer: history.Response{
			Outcome: history.OK, Index: index, Dispatcher: 1, Operator: gen + 1, Epoch: gen + 2,
			Seen: map[string]string{"phase": "starting", "node": "n1"},
		},
	}
}

func TestAdmissions(t *testing.T) {
	check := func(ops ...*history.Operation) *checker.Report {
		r, _ := checker.Admissions(ops, raceLog())
		return r
	}
	clean(t, check(won(), lost(), sawRunning(5, 1, 2)))
	broken(t, check(won(), lost(rejected("OPERATOR_EXISTS", gen+9))), "request b")
	broken(t, check(won(func(o *history.Operation) { o.Answer.Epoch++ }), lost()), "request a")
	broken(t, check(won(), op("b", 2, 9, 6)), "the model has OPERATOR_EXISTS")
	broken(t, check(won(), lost(func(o *history.Operation) { o.Answer.Index = 5 })), "request b")
	broken(t, check(won(), op("c", 2, 9, 6)), "is not in the log")
	broken(t, check(won(), lost(outcome(history.NotProposed))), "was reported as not proposed")
	broken(t, check(won(), sawRunning(4, 1, 2)), "read of dispatcher 1 at entry 4")
	broken(t, check(won(), sawRunning(9, 1, 2)), "beyond the end of the log")
	clean(t, check(won(), lost(outcome(history.NotProposed), func(o *history.Operation) { o.MayLinger = true })))

	r, resolved := checker.Admissions([]*history.Operation{won(outcome(history.Unknown)), lost()}, raceLog())
	clean(t, r)
	require.Equal(t, int64(math.MaxInt64), resolved[0].Return)
	require.Equal(t, uint64(gen+1), resolved[0].Answer.Operator)

	unreadable := func(yield func(*model.Entry, error) bool) {
		yield(&model.Entry{Index: 1, Commands: []model.Command{{Kind: "begin-term"}, {Kind: "surprise"}}}, nil)
	}
	r, _ = checker.Admissions([]*history.Operation{won()}, unreadable)
	broken(t, r, "cannot replay")
}

func TestReads(t *testing.T) {
	check := func(ops ...*history.Operation) *checker.Report { return checker.Reads(ops) }
	write := op("a", 10, 20, 5)
	clean(t, check(write, sawRunning(5, 21, 25)))
	clean(t, check(write, sawRunning(4, 15, 25)))
	broken(t, check(write, sawRunning(4, 21, 25)), "saw entry 4, although c had seen entry 5")
	broken(t, check(write, sawRunning(5, 1, 9)), "which includes request a")
	broken(t, check(write, sawRunning(7, 21, 25), sawRunning(6, 26, 28)), "saw entry 6, although r had seen entry 7")
	stale := sawRunning(4, 21, 25)
	stale.Spec.Stale = true
	require.Zero(t, check(write, stale).Count)
}

func TestLinear(t *testing.T) {
	check := func(ops ...*history.Operation) *checker.Report { return checker.Linearizability(ops, 10*time.Second) }
	owner := func(epoch uint64, call, end int64) *history.Operation {
		return op("o", call, end, 8, rejected("ALREADY_OWNED", 0), func(o *history.Operation) {
			o.Request, o.Answer.Epoch = "o"+o.Spec.To, epoch
		})
	}
	first := op("a", 1, 5, 7) // operator 70
	late := func(operator uint64, call, end int64) *history.Operation {
		return op("b", call, end, 8, rejected("OPERATOR_EXISTS", operator))
	}
	clean(t, check(first, late(70, 2, 9)))
	clean(t, check(first, late(70, 6, 9), owner(71, 10, 12)))
	broken(t, check(late(70, 1, 3), op("a", 4, 5, 7)), "no order of its 2 operations")
	broken(t, check(first, owner(71, 6, 7), late(70, 8, 9)), "no order of its 3 operations")
	broken(t, check(first, owner(60, 6, 7)), "no order")
	gone := op("g", 6, 7, 9, rejected("UNKNOWN_DISPATCHER", 0))
	clean(t, check(first, gone))
	broken(t, check(first, gone, late(70, 8, 9)), "no order")
	finished := op("f", 6, 7, 9, rejected("OPERATOR_FINISHED", 70), func(o *history.Operation) {
		o.Spec = history.Spec{Kind: history.Cancel, Operator: 70}
	})
	clean(t, check(first, finished))
	broken(t, check(first, finished, late(70, 8, 9)), "no order")

	merge := op("m", 1, 5, 7, func(o *history.Operation) {
		o.Spec = history.Spec{Kind: history.Merge, Sources: []uint64{first.Spec.Dispatcher, 99}}
	})
	again := op("c", 8, 9, 9, func(o *history.Operation) {
		o.Spec, o.Answer.Operator = history.Spec{Kind: history.Cancel, Operator: 70}, 0
	})
	clean(t, check(merge, owner(71, 6, 7), again)) // one source is free while the other one is not

	var open []*history.Operation
	for i := range checker.MaxOpenOperations + 1 {
		open = append(open, op(string(rune('k'+i)), 1, 5, 7, outcome(history.Unknown)))
	}
	broken(t, check(append(open, first)...), "11 more that are open")
	clean(t, check(append(open[1:], first)...))

	// A long outage loses the responses to many rejected requests.
	for i := range open {
		open[i] = op(open[i].Request, 1, math.MaxInt64, 9, rejected("OPERATOR_EXISTS", 70))
	}
	clean(t, check(append(open, first)...))
}
