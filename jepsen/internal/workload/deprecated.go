package workload

import (
	"context"
	"math/rand/v2"

	"github.com/weir-project/weir/jepsen/history"
)

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Prize is the former name of Target.
//
// Deprecated: Use [Target].
type Prize = Target

// Board is the former name of ClusterView.
//
// Deprecated: Use [ClusterView].
type Board = ClusterView

// NewBoard is the former name of NewClusterView.
//
// Deprecated: Use [NewClusterView].
func NewBoard(nodes []string) *ClusterView { return NewClusterView(nodes) }

// See is the former name of SetDispatchers.
//
// Deprecated: Use [ClusterView.SetDispatchers].
func (v *ClusterView) See(list []DispatcherInfo) { v.SetDispatchers(list) }

// Known is the former name of DispatcherInfo.
//
// Deprecated: Use [DispatcherInfo].
type Known = DispatcherInfo

// Glance is the former name of ChooseRead.
//
// Deprecated: Use [Contest.ChooseRead].
func (c *Contest) Glance(r *rand.Rand) (history.Spec, bool) { return c.ChooseRead(r) }

// Pace is the former name of RateLimiter.
//
// Deprecated: Use [RateLimiter].
type Pace = RateLimiter

// NewPace is the former name of NewRateLimiter.
//
// Deprecated: Use [NewRateLimiter].
func NewPace(rate int) *RateLimiter { return NewRateLimiter(rate) }

// Turns is the former name of Wait.
//
// Deprecated: Use [RateLimiter.Wait].
func (l *RateLimiter) Turns(ctx context.Context, n int) bool { return l.Wait(ctx, n) }
