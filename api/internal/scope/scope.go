// Package scope says which objects a caller may see. A team's certificate is limited to some shard groups, with their shards, operators
// and workers. It covers no changefeed, not even one that has the name of such a group.
package scope

import (
	"context"
	"slices"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
)

// Scope is the part of a cluster that a caller may see. The zero Scope is the whole cluster.
type Scope struct {
	limited bool
	groups  []string
}

type key struct{}

// With returns a context that has the caller's scope. A limited role without groups sees nothing.
func With(ctx context.Context, caller identity.Identity) context.Context {
	if !caller.Role.Limited() {
		return ctx
	}
	return context.WithValue(ctx, key{}, Scope{limited: true, groups: caller.Groups.All()})
}

// Of returns the scope of a call.
func Of(ctx context.Context) Scope {
	s, _ := ctx.Value(key{}).(Scope)
	return s
}

// Limited reports whether the scope is less than the whole cluster.
func (s Scope) Limited() bool { return s.limited }

// Groups returns the groups of a limited scope, which need not exist.
func (s Scope) Groups() []string { return s.groups }

// Has reports whether the objects of a group are in scope. The empty name stands for the objects that belong to no group.
func (s Scope) Has(group string) bool { return !s.limited || slices.Contains(s.groups, group) }

// HasDispatcher reports whether a dispatcher is in scope. One that no longer exists is in no limited scope.
func (s Scope) HasDispatcher(view *fsm.View, id fsm.DispatcherID) bool {
	if !s.limited {
		return true
	}
	shard, _ := view.ShardOf(id)
	return s.Has(shard.Group)
}

// HasOperator reports whether a running or finished operator is in scope.
func (s Scope) HasOperator(view *fsm.View, op *fsm.Operator) bool {
	return !s.limited || s.Has(op.Changefeed) && render.IsShardOperator(view, op)
}
