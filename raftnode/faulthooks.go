package raftnode

import "github.com/weir-project/weir/fsm"

// RPC is a type of Raft RPC, for fault hooks and logs.
type RPC uint8

// The Raft RPCs.
const (
	RPCAppendEntries RPC = iota + 1
	RPCHeartbeat
	RPCRequestVote
	RPCRequestPreVote
	RPCInstallSnapshot
	RPCTimeoutNow
)

// String returns the RPC's name.
func (r RPC) String() string {
	switch r {
	case RPCAppendEntries:
		return "AppendEntries"
	case RPCHeartbeat:
		return "Heartbeat"
	case RPCRequestVote:
		return "RequestVote"
	case RPCRequestPreVote:
		return "RequestPreVote"
	case RPCInstallSnapshot:
		return "InstallSnapshot"
	case RPCTimeoutNow:
		return "TimeoutNow"
	default:
		return "RPC?"
	}
}

// FaultHooks let tests inject network and disk faults; they are nil in production. A hook may block to add a delay or return
// an error to fail the operation. Hooks are called concurrently.
type FaultHooks struct {
	// Send is called before an RPC is sent to peer. An error drops the request.
	Send func(peer fsm.ServerID, rpc RPC) error
	// Answered is called when a response arrives. An error drops the response after the peer has processed the request.
	Answered func(peer fsm.ServerID, rpc RPC) error
	// StoreLogs is called before entries first..last are stored.
	StoreLogs func(first, last uint64) error
	// StoreStable is called before the term or the vote is stored.
	StoreStable func(key string) error
	// Apply is called before the entry at index is applied.
	Apply func(index uint64)
	// AlterEntry may change an entry between decoding and applying it, which makes this server diverge.
	AlterEntry func(e *fsm.Entry)
	// Proposed is called after an entry is stamped with term and before it is submitted to Raft.
	Proposed func(term uint64, commands int)
	// DiskSpace reports the free and total bytes of a server without a data directory.
	DiskSpace func() (free, total int64)
	// StoreSnapshot is called before a snapshot is written.
	StoreSnapshot func() error
}

func (h *FaultHooks) send(peer fsm.ServerID, rpc RPC) error {
	if h == nil || h.Send == nil {
		return nil
	}
	return h.Send(peer, rpc)
}

func (h *FaultHooks) answered(peer fsm.ServerID, rpc RPC) error {
	if h == nil || h.Answered == nil {
		return nil
	}
	return h.Answered(peer, rpc)
}

func (h *FaultHooks) storeLogs(first, last uint64) error {
	if h == nil || h.StoreLogs == nil {
		return nil
	}
	return h.StoreLogs(first, last)
}

func (h *FaultHooks) storeStable(key []byte) error {
	if h == nil || h.StoreStable == nil {
		return nil
	}
	return h.StoreStable(string(key))
}

func (h *FaultHooks) storeSnapshot() error {
	if h == nil || h.StoreSnapshot == nil {
		return nil
	}
	return h.StoreSnapshot()
}

func (h *FaultHooks) apply(index uint64) {
	if h != nil && h.Apply != nil {
		h.Apply(index)
	}
}

func (h *FaultHooks) alterEntry(e *fsm.Entry) {
	if h != nil && h.AlterEntry != nil {
		h.AlterEntry(e)
	}
}

func (h *FaultHooks) proposed(term uint64, commands int) {
	if h != nil && h.Proposed != nil {
		h.Proposed(term, commands)
	}
}
