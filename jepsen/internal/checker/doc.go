// Package checker verifies Weir's guarantees from the histories, ledgers, sink contents and state hashes of a run. It shares no
// code with Weir and performs no I/O.
//
// Each checker is a function that returns a [Report]. The report counts the items examined, so that a run without data cannot
// pass. A request whose outcome is unknown is never assumed to have succeeded or failed.
//
// Unless stated otherwise, times are CLOCK_BOOTTIME in nanoseconds, which all processes of a run share. The names of checks and
// figures are stored in summary.json, and keep their wording.
package checker
