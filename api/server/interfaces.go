package server

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/internal/watch"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/liveness"
	"github.com/weir-project/weir/internal/rpc/host"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/leader/scheduler"
)

// Backend is this server's Raft replica.
//
// Its errors should wrap an *[Error], or an error whose method Reason() string returns the reason code of a [Kind]. Any other
// error is an unknown outcome for a mutation, and an internal error for a read.
type Backend interface {
	host.Replica
	watch.Log

	// HashAt returns the state hash after the entry at index; ok is false if the index is outside the retained range.
	HashAt(index uint64) (hash fsm.Digest, ok bool)
	// DifferingServers returns the members whose state differs from this server's, each with the index of the comparison.
	// disputed means that no majority has confirmed this server's state since.
	DifferingServers() (servers map[fsm.ServerID]uint64, disputed bool)
	// ConfirmState fails if this server's state at index may be wrong, and so must not be copied.
	ConfirmState(ctx context.Context, index uint64) error
	// Restoring reports whether this server leads a restored cluster that has yet to begin its generation.
	Restoring() bool
	// Lineage identifies the restore that the cluster descends from.
	Lineage() string
	// Disk describes this server's disk. It must not block.
	Disk() *weirv1.DiskStatus

	Members() []RaftMember
	// MemberStates returns the servers by id. The caller fills in Address and Leader.
	MemberStates() []*weirv1.MemberState
	// Lag reports how far a follower is behind. Only the leader knows; other servers return zeros.
	Lag(id fsm.ServerID) (entries uint64, lagging bool)
	// DirectoryConflict returns a reason code and an explanation if a member's data directory does not fit this cluster.
	DirectoryConflict(id fsm.ServerID) (reason, detail string)
	// CheckRemoval rejects a removal that would put quorum at risk.
	CheckRemoval(ctx context.Context, id fsm.ServerID) error
	// TransferLeadership returns the new leader. An empty id selects any caught-up voter.
	TransferLeadership(ctx context.Context, id fsm.ServerID) (fsm.ServerID, error)
	// SetNote sends a follower's note to the leader without the API, and NoteOf reads it there.
	SetNote(term uint64, note []byte)
	NoteOf(id fsm.ServerID) []byte
}

// RaftMember is a server of the Raft configuration.
type RaftMember struct {
	ID      fsm.ServerID
	Address string
	Voter   bool
}

// Leader serves the nodes' sessions, and has the unreplicated state that they yield. [leader.Leader] implements it, and documents
// its methods. On a follower, they know nothing.
type Leader interface {
	host.Leader

	Serve(ctx context.Context, stream session.LeaderStream, hello session.Hello) error
	AcceptsSessions() bool
	AwaitEffects(ctx context.Context, inc fsm.Incarnation) (time.Duration, error)
	Contact(view *fsm.View, n *fsm.Node) (liveness.Contact, bool)
	NoteApplicant(group string)

	Health(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (health.Health, bool)
	TableHealth(ctx context.Context, view *fsm.View, feed fsm.Changefeed) func(fsm.Table) health.TableStatus
	Watermark(id fsm.ChangefeedID) (leader.WatermarkInfo, bool)
	LastProgress(ended *fsm.PlacementRecord) (session.Progress, bool)
	HearsNumbers(view *fsm.View, group fsm.ChangefeedID) bool
	GroupRate(view *fsm.View, group fsm.ChangefeedID) (rate uint64, measured bool)
	ShardRate(row fsm.Dispatcher) uint64

	ExplainPlacement(id fsm.DispatcherID) (scheduler.Explanation, bool)
	NextAttempts(group fsm.ChangefeedID) map[fsm.DispatcherID]uint64
	DryRun() (scheduler.Plan, bool)
}
