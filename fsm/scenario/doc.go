// Package scenario runs text scripts against the state machine, so that one file can serve as bug report, test and example.
// docs/reference/scenarios.md describes the format. Users run scripts with "weir scenario run".
//
// The package parses commands and prints verdicts, state changes and orders. All decisions come from package fsm. It uses no
// files, clocks or servers, so a script prints the same output everywhere.
//
// Each command, or batch of commands, is one log entry. The state machine's invariants are checked after every entry, and a
// violation ends the script.
//
// Reading order: script.go (blocks), parse.go (lines), verb.go (the verb table), the build_ files (commands), runner.go
// (execution), then verdict.go, change.go and show.go (output).
package scenario
