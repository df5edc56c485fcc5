package fsm_test

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// Two requests race to place the same dispatcher. The first one in the log wins, and the other's verdict names the winner.
func Example() {
	state := fsm.New()
	apply := func(command fsm.Command) fsm.Verdict {
		entry := fsm.Entry{Index: state.Meta().Index + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: command}}}
		return state.Apply(entry)[0]
	}

	// A leader begins its term and bootstraps the cluster. Two nodes register, and a user creates a changefeed.
	apply(&fsm.BeginTerm{Server: "s1"})
	apply(&fsm.BeginGeneration{Generation: 1, Cluster: "example", Why: fsm.GenerationBootstrap})
	apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	apply(&fsm.RegisterNode{Node: "n2", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	apply(&fsm.CreateChangefeed{
		Name: "shop", Source: "wal2json:/shop.ndjson", Sink: "sqlite:/shop.db", SinkFenced: true,
		Tables: []fsm.TableSpec{{Schema: "public", Name: "orders"}},
	})

	first := apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n1"})
	second := apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n2"})
	fmt.Println(first.Reason, "operator", first.Facts.Operator)
	fmt.Println(second.Reason, "operator", second.Facts.Operator, "on", second.Facts.Node)

	// The leader derives its orders to nodes from the state.
	for order := range state.View().Orders(first.Facts.Incarnation) {
		fmt.Println(order.Kind, order.Work.Table, "under epoch", order.Epoch)
	}
	// Output:
	// ACCEPTED operator 1.1
	// OPERATOR_EXISTS operator 1.1 on n1
	// start orders under epoch 1.2
}
