// Package clock injects clock jumps and drift into a running process.
//
// Go programs read the time through the vDSO, and this package patches one process's copy of it. Kernel timers are
// unaffected, as is CLOCK_BOOTTIME, which orders the evidence.
//
// The monotonic clock never goes backward. A change pauses the process, usually for less than 2 ms.
package clock
