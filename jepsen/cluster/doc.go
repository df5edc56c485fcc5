// Package cluster starts, kills and restarts Weir servers and agents as real processes. Each server has its own address, and
// each log file spans restarts.
//
// It signals only processes that it started. The kernel kills them when the harness dies.
//
// This package is part of Weir's test harness and is not meant for users.
package cluster
