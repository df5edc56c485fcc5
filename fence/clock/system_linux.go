package clock

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// SystemClock reads CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW. The zero value is ready.
type SystemClock struct{}

// System returns the clock of this machine.
func System() SystemClock { return SystemClock{} }

// Class is BootRaw: both clocks are read.
func (SystemClock) Class() Class { return BootRaw }

// Now reads both clocks, with one system call each. Boot is read last, so that it includes a suspend between the calls.
func (SystemClock) Now() Reading {
	raw := read(unix.CLOCK_MONOTONIC_RAW)
	return Reading{Boot: read(unix.CLOCK_BOOTTIME), Raw: raw}
}

// read panics if the clock cannot be read. Without a clock a process can neither hold a lease nor wait for one to expire, so
// stopping is the only safe option.
func read(id int32) time.Duration {
	var ts unix.Timespec
	// unix.ClockGettime would notify the Go runtime of the system call, which may wake its monitor thread and costs more than the
	// call itself. The call cannot block, so a raw one is safe.
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(id), uintptr(unsafe.Pointer(&ts)), 0) //nolint:gosec // the kernel fills ts
	if errno != 0 {
		panic("clock: clock_gettime failed: " + errno.Error())
	}
	return time.Duration(ts.Nano())
}
