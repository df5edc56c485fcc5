package session_test

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// The core of a fake leader for tests: a function that acknowledges heartbeats and placement reports.
func Example() {
	const term, index = 1, 7
	respond := func(m session.FromNode) session.FromLeader {
		if m.Heartbeat != nil {
			return session.FromLeader{Ack: &session.Ack{Seq: m.Heartbeat.Seq, Term: term, Index: index}}
		}
		ack := &session.ReportAck{Term: term, Index: index}
		for _, r := range m.Report.Reports {
			pair := session.Pair{Dispatcher: r.Dispatcher, Epoch: r.Epoch}
			ack.Pairs = append(ack.Pairs, session.ReportedPair{Pair: pair, What: r.What})
		}
		return session.FromLeader{ReportAck: ack}
	}

	ack := respond(session.FromNode{Heartbeat: &session.Heartbeat{Seq: 1}}).Ack
	fmt.Println("heartbeat", ack.Seq, "has renewed the lease")

	running := fsm.PlacementReport{Dispatcher: 4, Epoch: 9, What: fsm.ReportRunning}
	acked := respond(session.FromNode{Report: &session.Report{Reports: []fsm.PlacementReport{running}}}).ReportAck.Pairs[0]
	fmt.Println("dispatcher", acked.Dispatcher, "is", acked.What, "under epoch", acked.Epoch)
	// Output:
	// heartbeat 1 has renewed the lease
	// dispatcher 4 is running under epoch 0.9
}

func ExampleSchemes_Supports() {
	schemes := session.NewSchemes([]string{"postgres"}, []string{"mysql", "sqlite"})
	fmt.Println(schemes.Supports("postgres://db1/app", "sqlite:/var/lib/replica.db"))
	fmt.Println(schemes.Supports("postgres://db1/app", "kafka://broker/app"))
	// Output:
	// true
	// false
}
