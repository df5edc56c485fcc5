// Package cluster starts, kills and restarts Weir servers and agents as real processes. Each server has its own address, and
// each log file spans restarts.
//
// It signals only processes that it started. Children die with the harness through Pdeathsig, which is tied to the parent
// thread, so one long-lived thread starts them all.
package cluster
