// Package clock provides the clocks, drift bounds and timers that leases are measured with. It is meant for users: a program that
// embeds a node passes it [System] and [SystemTimers], and its tests can pass a fake clock instead. Readings have an arbitrary
// origin and are comparable only within one process.
//
// A lease is safe only if the node does not underestimate how much time has passed, and the server does not overestimate it. No single
// clock of Linux gives both. CLOCK_BOOTTIME counts the time for which the machine was suspended, but time daemons change its rate.
// CLOCK_MONOTONIC_RAW keeps its rate, but stops during a suspend.
//
// A [Reading] therefore samples both, and each side errs in its safe direction. A lease holder must stop in time, so it takes the larger
// elapsed time ([MaxElapsed]). A server must wait long enough, so it takes the smaller ([MinElapsed]). The remaining error is oscillator
// drift, which [Class.Drift] bounds and package fence allows for.
//
// Neither clock detects a virtual machine that is paused together with its clock. Tests simulate that with [Skewed].
//
// Neither component of a [System] reading decreases within a process. All arithmetic is on integers, and products that may
// overflow are computed in 128 bits.
//
// Only this package, commands and tests may get the time or timers from package time. Other code takes a [Clock] and
// [Timers].
package clock
