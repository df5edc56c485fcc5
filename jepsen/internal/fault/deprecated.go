package fault

import (
	"time"

	"github.com/weir-project/weir/jepsen/internal/link"
	"github.com/weir-project/weir/jepsen/internal/network"
)

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Conductor is the former name of Scheduler.
//
// Deprecated: Use [Scheduler].
type Conductor = Scheduler

// Scene is the former name of Environment.
//
// Deprecated: Use [Environment].
type Scene = Environment

// Injury is the former name of Injection.
//
// Deprecated: Use [Injection].
type Injury = Injection

// Here is the former name of LocalEnvironment.
//
// Deprecated: Use [LocalEnvironment].
func Here() *Environment { return LocalEnvironment() }

// Lacks is the former name of Unavailable.
//
// Deprecated: Use [Kind.Unavailable].
func (k *Kind) Lacks(env *Environment) string { return k.Unavailable(env) }

// Lasting is the former name of WithDuration.
//
// Deprecated: Use [Kind.WithDuration].
func (k *Kind) Lasting(least, most time.Duration) *Kind { return k.WithDuration(least, most) }

// ErrUnanswered is the former name of ErrUnavailable.
//
// Deprecated: Use [ErrUnavailable].
var ErrUnanswered = ErrUnavailable

// RelayCut is the former name of RelayPartition.
//
// Deprecated: Use [RelayPartition].
func RelayCut(ways ...network.Direction) *Kind { return RelayPartition(ways...) }

// LinkCut is the former name of LinkPartition.
//
// Deprecated: Use [LinkPartition].
func LinkCut(peer string, l *link.Link) *Kind { return LinkPartition(peer, l) }
