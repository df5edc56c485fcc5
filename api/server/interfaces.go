package server

import (
	"context"
	"iter"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Backend is this server's Raft replica. It may also implement [Membership], [Watchdog] and [Log].
//
// Its errors should wrap an *[Error], or an error whose method Reason() string returns the reason code of a [Kind]. Any other
// error is an unknown outcome for a mutation, and an internal error for a read.
type Backend interface {
	// Propose stamps the term, appends the commands to the log and returns one verdict per proposal, in order.
	Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error)
	// Read performs a linearizable read. It succeeds only on the leader.
	Read(ctx context.Context) (*fsm.View, error)
	// Local returns this server's applied state and the time since it was last known to be current. ok is false until a
	// state is available.
	Local() (view *fsm.View, age time.Duration, ok bool)
	// StateAt returns the state right after the log entry at index. It fails with IndexTooOld, with the oldest retained index
	// in Have, or with IndexNotYet, with the newest.
	StateAt(ctx context.Context, index uint64) (*fsm.View, error)
	// HashAt returns the state hash after the entry at index; ok is false if the index is outside the retained range.
	HashAt(index uint64) (hash fsm.Digest, ok bool)
	// Contact reports whether the server hears from the leader, or is the leader and has a quorum. age is the time since the
	// last contact. A server without contact serves only stale reads and its own status.
	Contact() (ok bool, age time.Duration)
	Leadership() Leadership
	AppliedIndex() uint64
	Members() []RaftMember
}

// Leadership is this server's view of the current term and leader.
type Leadership struct {
	Term uint64
	// Leading is true if this server is the leader and has applied its own BeginTerm.
	Leading bool
	// Leader is empty if none is known.
	Leader fsm.ServerID
}

// RaftMember is a server of the Raft configuration.
type RaftMember struct {
	ID      fsm.ServerID
	Address string
	Voter   bool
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

// Log is an optional interface of a [Backend] that reads the committed log. The services Changes and Overview need it.
type Log interface {
	// Entries yields the entries that hold commands, from after+1 to through, which must be applied. It stops after yielding
	// an error, which is IndexTooOld if an entry has been compacted.
	Entries(ctx context.Context, after, through uint64) iter.Seq2[fsm.Entry, error]
	// OldestIndex returns the lowest index that [Backend.StateAt] accepts.
	OldestIndex() (uint64, error)
	// Changed returns a channel that is closed when the next entry or snapshot is applied.
	Changed() <-chan struct{}
}
