// Package clock injects clock jumps and drift into a running process.
//
// Go programs read the time through the vDSO, and this package patches one process's copy of it. Kernel timers are
// unaffected, as is CLOCK_BOOTTIME, which orders the evidence.
//
// The monotonic clock never goes backward. A change pauses the process, usually for less than 2 ms.
//
// This package is part of Weir's test harness and is not meant for users. It is importable for compatibility only.
package clock
