package nodewire

import (
	"math"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/labels"
)

// FromRegistration encodes a registration.
func FromRegistration(r session.Registration) *weirv1.RegisterRequest {
	return &weirv1.RegisterRequest{
		Cluster: r.Cluster, Node: string(r.Node), Address: r.Address, LeaseMs: r.LeaseMS, ClockClass: uint32(r.ClockClass),
		Protocol: r.Protocol, BootId: r.BootID, LockDevice: r.LockDevice, LockInode: r.LockInode,
		HighestGeneration: uint64(r.HighestGeneration), Labels: labels.ToMap(r.Labels), Weight: r.Weight, Group: r.Group,
		WarmUpMs: r.WarmUpMS, Resizable: r.Resizable, Receipts: r.Receipts, FailsafeMs: r.FailsafeMS, Barriers: weirv1.BarrierSupport(r.Barriers),
		Checkpoints: weirv1.BarrierSupport(r.Checkpoints), CheckpointEveryMs: r.CheckpointEveryMS,
	}
}

// ToRegisterNode converts a Register request to its command.
func ToRegisterNode(r *weirv1.RegisterRequest) (*fsm.RegisterNode, error) {
	if class := r.GetClockClass(); class != uint32(fsm.ClockBootRaw) && class != uint32(fsm.ClockMonotonic) {
		return nil, advice.Errorf("is %d", class).
			Next("use 1 for a node that reads both CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW, or 2 for any other monotonic clock")
	}
	return &fsm.RegisterNode{
		Node: fsm.NodeName(r.GetNode()), Address: r.GetAddress(), LeaseMS: r.GetLeaseMs(), ClockClass: uint8(r.GetClockClass()),
		Protocol: r.GetProtocol(), BootID: r.GetBootId(), LockDevice: r.GetLockDevice(), LockInode: r.GetLockInode(),
		Gone: fsm.Exit{Incarnation: fsm.Incarnation(r.GetGone())}, Group: r.GetGroup(), WarmUpMS: r.GetWarmUpMs(),
		Resizable: r.GetResizable(), Receipts: r.GetReceipts(), FailsafeMS: r.GetFailsafeMs(),
		Barriers:    fsm.BarrierSupport(min(uint32(r.GetBarriers()), math.MaxUint8)), // Apply rejects an unknown one
		Checkpoints: fsm.BarrierSupport(min(uint32(r.GetCheckpoints()), math.MaxUint8)), CheckpointEveryMS: r.GetCheckpointEveryMs(),
	}, nil
}

// ToRegistered decodes a Register response.
func ToRegistered(r *weirv1.RegisterResponse) session.Registered {
	return session.Registered{
		Cluster: r.GetCluster(), Incarnation: fsm.Incarnation(r.GetIncarnation()), LeaseMS: r.GetLeaseMs(),
		Index: r.GetHeader().GetIndex(), Term: r.GetHeader().GetTerm(), TickMS: r.GetTickMs(), HeartbeatMS: r.GetHeartbeatMs(),
		Group: r.GetGroup(), FailsafeMS: r.GetFailsafeMs(), Barriers: r.GetBarriers(), Checkpoints: r.GetCheckpoints(),
	}
}

// FromGoodbye builds a Goodbye request.
func FromGoodbye(node fsm.NodeName, inc fsm.Incarnation, stopped []fsm.PlacementPosition) *weirv1.GoodbyeRequest {
	return &weirv1.GoodbyeRequest{Node: string(node), Incarnation: uint64(inc), Stopped: mapSlice(stopped, FromStopped)}
}

// ToGoodbye converts a Goodbye request to its command.
func ToGoodbye(r *weirv1.GoodbyeRequest) (*fsm.Goodbye, error) {
	stopped, err := tryMap(r.GetStopped(), ToStopped)
	return &fsm.Goodbye{
		Node: fsm.NodeName(r.GetNode()), Incarnation: fsm.Incarnation(r.GetIncarnation()), Stopped: stopped,
	}, err
}
