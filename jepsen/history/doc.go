// Package history records client requests and responses as JSON lines.
//
// All times are CLOCK_BOOTTIME in nanoseconds, which all processes of a machine share. An operation with an unknown outcome
// may take effect at any later time and is never reported as rejected.
//
// This package is part of Weir's test harness and is not meant for users.
package history
