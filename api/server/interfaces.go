package server

import (
	"context"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Proposer appends commands to the replicated log.
type Proposer interface {
	// Propose stamps the term and returns one verdict per proposal, in order. Errors should be or wrap an *Error; any other
	// error is treated as an unknown outcome.
	Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error)
}

// Reader provides views of the state.
type Reader interface {
	// Read performs a linearizable read. It succeeds only on the leader.
	Read(ctx context.Context) (*fsm.View, error)
	// Local returns this server's applied state and the time since it was last known to be current. ok is false until a
	// state is available.
	Local() (view *fsm.View, age time.Duration, ok bool)
}

// Leadership is this server's view of the current term and leader.
type Leadership struct {
	Term uint64
	// Leading is true if this server is the leader and has applied its own BeginTerm.
	Leading bool
	// Leader is empty if none is known.
	Leader fsm.ServerID
}

// Leader reports the current leadership.
type Leader interface {
	Leadership() Leadership
}

// Contact reports leader contact. A server without it serves only stale reads and its own status.
type Contact interface {
	// Contact reports whether the server hears from the leader, or is the leader and has a quorum. age is the time since the
	// last contact.
	Contact() (ok bool, age time.Duration)
}

// RaftMember is a server of the Raft configuration.
type RaftMember struct {
	ID      fsm.ServerID
	Address string
	Voter   bool
}

// Replica describes this server's Raft replica.
type Replica interface {
	AppliedIndex() uint64
	// HashAt returns the state hash after the entry at index; ok is false if the index is outside the retained range.
	HashAt(index uint64) (hash fsm.Digest, ok bool)
	Members() []RaftMember
}

// History rebuilds earlier states.
type History interface {
	// StateAt returns the state right after the log entry at index. Errors should be, or wrap, an *Error of kind
	// IndexTooOld, with the oldest index that is kept in Have, or IndexNotYet, with the newest.
	StateAt(ctx context.Context, index uint64) (*fsm.View, error)
}

// Sessions serves node sessions while this server is the leader.
type Sessions interface {
	// Serve runs a session until the stream fails, the context is done or the term ends.
	Serve(ctx context.Context, stream session.LeaderStream, hello session.Hello) error
}

// Exits lets the leader wait out the in-flight writes of exited processes.
type Exits interface {
	// AwaitEffects blocks until the in-flight writes of an incarnation whose process has exited can no longer take effect.
	// It returns the time since this leader first learned of the exit. It fails if the context is done or this server is not
	// the leader.
	AwaitEffects(ctx context.Context, incarnation fsm.Incarnation) (time.Duration, error)
}

// LeaseState is the leader's view of a node's lease. The fields correspond to those of weirv1.Lease.
type LeaseState struct {
	HeardAge     time.Duration
	Named        bool
	GateOpen     bool
	GateReason   string
	SetHashEqual bool
	// ExpiresIn is the time until the node's dispatchers may be reassigned, unless the lease is renewed. Silenced means that
	// heartbeats arrive but no longer renew the lease.
	ExpiresIn time.Duration
	Silenced  bool
}

// SoftState is the leader's unreplicated state. On a follower both methods return false.
type SoftState interface {
	Progress(dispatcher fsm.DispatcherID) (session.Progress, bool)
	Lease(incarnation fsm.Incarnation) (LeaseState, bool)
}
