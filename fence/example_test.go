package fence_test

import (
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
)

// A node checks its gate before every write. The gate opens when the leader acknowledges a heartbeat, and closes one lease after
// that heartbeat was sent, however late the acknowledgement arrived.
func ExampleGate() {
	now := &clock.Manual{} // a real node uses clock.System()
	gate, err := fence.NewGate(fence.GateConfig{
		Lease: fence.LeaseConfig{Incarnation: 7, Lease: 2 * time.Second, Class: clock.BootRaw},
		Clock: now, Timers: clock.SystemTimers{},
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("may write before the first ack:", gate.Allow(0) == nil)

	seq, err := gate.Send() // call it just before sending the heartbeat
	if err != nil {
		log.Fatal(err)
	}
	now.Advance(500 * time.Millisecond)
	gate.Acked(fence.Ack{Incarnation: 7, Seq: seq, Term: 1})
	fmt.Println("may write after the ack:", gate.Allow(0) == nil, "for", gate.State().Remaining)

	now.Advance(1500 * time.Millisecond)
	fmt.Println("lapsed:", errors.Is(gate.Allow(0), fence.ErrLapsed))
	// Output:
	// may write before the first ack: false
	// may write after the ack: true for 1.5s
	// lapsed: true
}
