package plane

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// apiProber queries the other servers through their API. Only a running replica probes, and by then the API server is set.
type apiProber struct {
	api *atomic.Pointer[server.Server]
}

// Status implements raftnode.Prober.
func (p apiProber) Status(ctx context.Context, id fsm.ServerID) (raftnode.PeerStatus, error) {
	resp, err := p.api.Load().PeerStatus(ctx, id)
	disk := resp.GetDisk().GetState()
	return raftnode.PeerStatus{
		Cluster: resp.GetCluster(), Applied: resp.GetAppliedIndex(),
		LowOnSpace: disk == weirv1.DiskState_DISK_STATE_LOW || disk == weirv1.DiskState_DISK_STATE_FULL,
	}, err
}

// HashAt implements raftnode.Prober.
func (p apiProber) HashAt(ctx context.Context, id fsm.ServerID, index uint64) (fsm.Digest, error) {
	return p.api.Load().PeerHash(ctx, id, index)
}

// DifferingServers implements server.Backend.
func (r *replica) DifferingServers() (servers map[fsm.ServerID]uint64, disputed bool) {
	result := r.StateComparison()
	return result.Differing, result.Disputed
}

// ConfirmState implements server.Backend.
func (r *replica) ConfirmState(ctx context.Context, index uint64) error {
	err := r.Node.ConfirmState(ctx, index)
	if _, stopped := errors.AsType[*raftnode.FaultError](err); stopped {
		return &server.Error{Kind: server.Fenced, Text: err.Error(), Err: err}
	}
	if errors.Is(err, raftnode.ErrStateDisputed) {
		return &server.Error{
			Kind: server.StateDiffers, Err: err,
			Text:     err.Error(),
			NextStep: "see: weir cluster concerns",
		}
	}
	return err
}
