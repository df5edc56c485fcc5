package run

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// clientMix is the number of clients of each type.
type clientMix struct {
	// Roaming clients use any server. The last Batching of them send eight operators per RPC, some with AdmitBatch and some with AdmitMany.
	Roaming, Batching int
	// Pinned is the number of clients pinned to each server.
	Pinned int
	// GoClients is the number of roaming clients that use package api/client.
	GoClients int
}

// newClients creates the clients. One in four roaming clients times out during elections, to produce unknown outcomes.
func (env *Environment) newClients(n clientMix) ([]*workload.Client, error) {
	var list []*workload.Client
	for i := range n.Roaming + n.Pinned*len(env.servers) {
		name, pinned := fmt.Sprintf("roam%d", i+1), -1
		if i >= n.Roaming {
			pinned = (i - n.Roaming) % len(env.servers)
			name = fmt.Sprintf("pin%d-%s", (i-n.Roaming)/len(env.servers)+1, env.servers[pinned].ID)
		}
		r := rand.New(rand.NewPCG(env.Seed, uint64(1000+i)))
		mine, twin, err := env.pair(name, pinned, r)
		if err != nil {
			return nil, err
		}
		c := &workload.Client{Name: name, Doer: mine, Twin: twin, Clock: mine.Clock, Rand: r}
		if i < n.Roaming && i >= n.Roaming-n.Batching {
			c.Batch, c.NoCancel = 8, true
			mine.BatchRPC = []history.BatchRPC{history.AdmitBatch, history.AdmitMany}[i/2%2] // each has clients that time out
			twin.BatchRPC = mine.BatchRPC
		}
		if i < n.Roaming && i%4 == 1 {
			mine.Total = 400 * time.Millisecond
		}
		if i < n.GoClients {
			api, err := env.newClient(name)
			if err != nil {
				return nil, err
			}
			c.Name, c.NoCancel = fmt.Sprintf("shipped%d", i+1), true
			c.Doer = &caller.GoClient{Name: c.Name, Client: api, Recorder: env.recorder, Total: mine.Total}
		}
		list = append(list, c)
	}
	return list, nil
}

// retryingCallers returns a factory of callers with a long timeout, for resolving unknown outcomes.
func (env *Environment) retryingCallers() (func() workload.Doer, error) {
	links, err := env.dial()
	if err != nil {
		return nil, err
	}
	count := uint64(0)
	return func() workload.Doer {
		count++
		return &caller.Caller{
			Name: "patient", Links: links, Pinned: -1, Recorder: env.recorder, Try: 700 * time.Millisecond, Total: 30 * time.Second,
			Rand: rand.New(rand.NewPCG(env.Seed, 1<<32+count)),
		}
	}, nil
}

// pair creates a caller and its twin, which sends the duplicates of some requests. Each has connections of its own.
func (h *harness) pair(name string, pinned int, r *rand.Rand) (*caller.Caller, *caller.Caller, error) {
	var both [2]*caller.Caller
	for i := range both {
		links, err := h.dial()
		if err != nil {
			return nil, nil, err
		}
		both[i] = &caller.Caller{
			Name: name, Links: links, Pinned: pinned, Recorder: h.recorder, Try: 700 * time.Millisecond, Total: 15 * time.Second,
			Rand: rand.New(rand.NewPCG(r.Uint64(), r.Uint64())),
		}
	}
	both[1].Name, both[1].Pinned = name+"-twin", -1
	return both[0], both[1], nil
}
