// Package model is an independent reference implementation of admission. It replays a cluster's Raft log, in order, and
// computes the expected verdict of each request.
//
// It follows the documented rules and shares only the output format of `weir log show` with Weir. It tracks nodes,
// dispatchers, placements and operators, but not positions, barriers or watermarks. An unsupported command is an error. For
// simplicity it uses plain maps and linear searches.
package model
