package server

import (
	"context"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// The parts of a [Backend].
//
// Deprecated: Implement [Backend].
type (
	// Proposer appends commands to the log.
	Proposer interface {
		Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error)
	}
	// Reader provides views of the state.
	Reader interface {
		Read(ctx context.Context) (*fsm.View, error)
		Local() (view *fsm.View, age time.Duration, ok bool)
	}
	// Leader reports the current leadership.
	Leader interface{ Leadership() Leadership }
	// Contact reports leader contact.
	Contact interface {
		Contact() (ok bool, age time.Duration)
	}
	// Replica describes this server's Raft replica.
	Replica interface {
		AppliedIndex() uint64
		HashAt(index uint64) (hash fsm.Digest, ok bool)
		Members() []RaftMember
	}
	// History rebuilds earlier states. It is optional.
	History interface {
		StateAt(ctx context.Context, index uint64) (*fsm.View, error)
	}
)

// backend returns Backend, or assembles one from the deprecated fields. It returns nil if those are incomplete.
func (c *Config) backend() Backend {
	if c.Backend != nil || c.Proposer == nil || c.Reader == nil || c.Leader == nil || c.Contact == nil || c.Replica == nil {
		return c.Backend
	}
	return assembled{c.Proposer, c.Reader, c.Leader, c.Replica, c.Contact, c.History}
}

type assembled struct {
	Proposer
	Reader
	Leader
	Replica
	contact Contact
	history History
}

func (a assembled) Contact() (bool, time.Duration) { return a.contact.Contact() }

func (a assembled) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	if a.history == nil {
		return nil, &apierror.Error{Kind: apierror.IndexTooOld, Have: a.AppliedIndex(), Want: index}
	}
	return a.history.StateAt(ctx, index)
}
