package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// ErrViolation reports that the cluster did something during a procedure that it must never do.
var ErrViolation = errors.New("wrong behavior")

// steps carry out a procedure and verify its effect.
type steps func(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) error

// procedure turns k into an operating procedure with the given steps, and returns it.
//
// The steps run as the fault's healing. The scheduler heals in the background and never cancels it, so other faults can overlap
// the procedure, and it is completed even after the end of the run.
func procedure(k *Kind, run steps) *Kind {
	k.Procedure, k.Least, k.Most = true, time.Millisecond, time.Millisecond
	k.Begin = func(_ context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
		return Injection{
			Detail: fmt.Sprintf("%s (%s)", k.Name, names(targets)),
			Mend:   func(ctx context.Context) error { return run(ctx, env, targets, r) },
		}, nil
	}
	return k
}

// eventually repeats try until it succeeds or finds a violation. On a timeout the error wraps [ErrUnavailable].
func eventually(ctx context.Context, what string, try func(context.Context) error) error {
	// A restored server may wait a minute for a new generation number.
	const timeout = recoveryTimeout + 30*time.Second
	for end := time.Now().Add(timeout); ; sleep.For(ctx, 100*time.Millisecond) {
		err := try(ctx)
		if err == nil || errors.Is(err, ErrViolation) {
			return err
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return fmt.Errorf("%w: waited %v for %s: %w", ErrUnavailable, timeout, what, err)
		}
	}
}

// status is a linearizable read of the cluster's status.
func (env *Environment) status(ctx context.Context, probe bool) (*weirv1.GetStatusResponse, error) {
	return withTimeout(ctx, func(ctx context.Context) (*weirv1.GetStatusResponse, error) { return env.Admin.Status(ctx, probe, nil) })
}

// member returns the leader's view of a server, or nil if it is not a member.
func (env *Environment) member(ctx context.Context, server *cluster.Process, probe bool) (found *weirv1.Member, err error) {
	status, err := env.status(ctx, probe)
	for _, m := range status.GetMembers() {
		if m.GetId() == env.Cluster.ServerID(server) {
			found = m
		}
	}
	return found, err
}

// awaitMember waits until the leader's view of a server satisfies a condition.
func (env *Environment) awaitMember(ctx context.Context, server *cluster.Process, what string, holds func(*weirv1.Member) bool) error {
	return eventually(ctx, server.Name+" "+what, func(ctx context.Context) error {
		m, err := env.member(ctx, server, false)
		if err == nil && !holds(m) {
			err = fmt.Errorf("the leader reports {%v}", m)
		}
		return err
	})
}

func (env *Environment) live(ctx context.Context, agent *cluster.Process) (bool, error) {
	node, err := withTimeout(ctx, func(ctx context.Context) (*weirv1.Node, error) {
		return env.Admin.Node(ctx, env.Cluster.Node(agent.Name), nil)
	})
	return node.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE, err
}

// awaitLive waits until each agent has been seen registered and live.
func (env *Environment) awaitLive(ctx context.Context, agents ...*cluster.Process) error {
	return inTurn(agents, func(p *cluster.Process) error {
		return eventually(ctx, p.Name+" to register", func(ctx context.Context) error {
			live, err := env.live(ctx, p)
			if err == nil && !live {
				err = errors.New("the node is not live")
			}
			return err
		})
	})
}

// inTurn calls do for one process after another, and stops at the first error.
func inTurn(list []*cluster.Process, do func(*cluster.Process) error) error {
	for _, p := range list {
		if err := do(p); err != nil {
			return err
		}
	}
	return nil
}

// halt kills processes and keeps the harness's supervisor from restarting them, until resume.
func halt(list ...*cluster.Process) {
	for _, p := range list {
		p.ForbidStart()
		_, _ = p.Kill() // fails only if the process is already down
	}
}

func resume(ctx context.Context, list ...*cluster.Process) error {
	for _, p := range list {
		p.AllowStart()
	}
	return start(list)(ctx)
}

func without(list []*cluster.Process, p *cluster.Process) []*cluster.Process {
	return slices.DeleteFunc(slices.Clone(list), func(o *cluster.Process) bool { return o == p })
}
