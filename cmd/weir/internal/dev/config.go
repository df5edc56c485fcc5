package dev

import (
	"io"
	"strconv"
	"time"
)

// Config configures Run.
type Config struct {
	// Dir holds all files. If empty, a temporary directory is used and removed on exit unless Keep is set.
	Dir  string
	Keep bool
	// Servers and Agents are how many to start.
	Servers, Agents int
	// FirstPort is the first of the servers' ports. Random free ports are used if it is 0 or any port is taken.
	FirstPort int
	// Demo names a demo: "shop", "shards", or empty. The demo "shards" starts workers in place of the agents.
	Demo string
	// Exit ends the run after the demo.
	Exit bool
	// Pace is the time over which the demo "shop" replays its change log. The demo "shards" waits a tenth of it before each fault.
	Pace time.Duration
	// Seed selects the targets and timing of faults.
	Seed int64
	// Profile is the timing of servers and agents.
	Profile string
	// Program is the binary that children run; empty: this one.
	Program string

	Stdout io.Writer
	// Terminal is true if Stdout is a terminal, which allows redrawing.
	Terminal bool
}

// DefaultPort is the first port of the servers' API if the whole block of ports is free.
const DefaultPort = 7401

// The distances from a server's gRPC port to its other ports.
const (
	raftOffset = 20
	httpOffset = 40
)

// claimOffset is the distance from the first port to the one that weir dev itself binds; see portBlock.
const claimOffset = 10

// DefaultAddresses returns the API addresses of a three-server weir dev on the default ports.
func DefaultAddresses() []string {
	addresses := make([]string, 3)
	for i := range addresses {
		addresses[i] = address(DefaultPort + i)
	}
	return addresses
}

func address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
