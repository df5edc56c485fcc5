package raftnodetest

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// prober implements raftnode.Prober on the simulated network.
type prober struct {
	cluster *Cluster
	from    fsm.ServerID
}

// reach ignores the delays of the network, which would outlast the caller's context.
func (p prober) reach(id fsm.ServerID) (*raftnode.Node, error) {
	if p.cluster.net.isCut(p.from, id) || p.cluster.net.isCut(id, p.from) {
		return nil, ErrCut
	}
	for _, s := range p.cluster.servers {
		if node := s.Node(); s.ID == id && node != nil {
			return node, nil
		}
	}
	return nil, fmt.Errorf("server %s is down", id)
}

// Status implements raftnode.Prober.
func (p prober) Status(_ context.Context, id fsm.ServerID) (raftnode.PeerStatus, error) {
	node, err := p.reach(id)
	if err != nil {
		return raftnode.PeerStatus{}, err
	}
	disk := node.Disk()
	status := raftnode.PeerStatus{Applied: node.AppliedIndex(), LowOnSpace: disk.Low || disk.Full}
	if view, _, ok := node.Local(); ok {
		status.Cluster = view.Meta().Cluster
	}
	return status, nil
}

// HashAt implements raftnode.Prober.
func (p prober) HashAt(_ context.Context, id fsm.ServerID, index uint64) (fsm.Digest, error) {
	node, err := p.reach(id)
	if err != nil {
		return fsm.Digest{}, err
	}
	hash, ok := node.HashAt(index)
	if !ok {
		return fsm.Digest{}, fmt.Errorf("server %s has no hash at entry %d", id, index)
	}
	return hash, nil
}
