package session

import "github.com/weir-project/weir/fsm"

// MaxUnreached limits Traffic.Unreached, and MaxSpread the counts of shards and keys with errors.
const (
	MaxUnreached = 8
	MaxSpread    = 3
)

// Traffic is what a worker that serves requests says about them in each heartbeat. The totals count from the worker's start, so a lost
// heartbeat loses nothing.
type Traffic struct {
	// Requests is the total that the worker has executed, and Errors the part that has failed through no fault of the caller.
	Requests, Errors uint64
	// Received is the total of the requests that the worker has accepted from peers and direct clients.
	Received uint64
	// FailingShards and FailingKeys count the different shards and keys among the recent errors. Detail describes the latest.
	FailingShards, FailingKeys uint32
	Detail                     string
	// Unreached lists the workers to which this one keeps failing to deliver.
	Unreached []Unreached
}

// Unreached names a worker that the sender cannot reach.
type Unreached struct {
	Node            fsm.NodeName
	Address, Detail string
}
