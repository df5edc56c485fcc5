package clock_test

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// The two clocks of a reading disagree after the machine was suspended. Each side of a lease uses the one that is safe for it.
func Example() {
	machine := &clock.Manual{} // a real process uses clock.System()
	start := machine.Now()
	machine.Advance(time.Second)
	machine.AdvanceBoth(time.Minute, 0) // only the boot clock counts a suspend

	fmt.Println("a lease holder assumes that", clock.MaxElapsed(start, machine.Now()), "have passed")
	fmt.Println("a server that waits for the lease assumes", clock.MinElapsed(start, machine.Now()))
	// Output:
	// a lease holder assumes that 1m1s have passed
	// a server that waits for the lease assumes 1s
}
