package noderuntime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/exitproof"
)

// Dialer connects a node to the leader. Each call must locate the current leader, and must return when its context is done
// even if no server responds. Implementations must be safe for concurrent use.
type Dialer interface {
	// Register requests a new incarnation. It may be retried after any error, even if the outcome is unknown.
	Register(ctx context.Context, r session.Registration) (session.Registered, error)
	// Open starts a session and sends the Hello. The context bounds only the call; the stream lasts until it is closed.
	Open(ctx context.Context, h session.Hello) (session.NodeStream, error)
	// Goodbye ends an incarnation. It is called once per graceful shutdown, and retries until the context is done.
	Goodbye(ctx context.Context, g fsm.Goodbye) error
}

// Config configures a [Node]. Node, Dialer and NewWorkload are required.
type Config struct {
	Node   fsm.NodeName
	Dialer Dialer
	// NewWorkload is called once for each incarnation, before its session opens.
	NewWorkload func(inc *Incarnation) Workload
	// Callee is the noun with which messages refer to the code that a runner calls and that may hang. Default: "runner".
	Callee string

	// Group is the shard group to join, or empty for a node that runs changefeeds. Shards have no positions, so the heartbeats of
	// a group's worker carry no running sets, and only the progress that was marked with [Placement.MarkProgress].
	Group string
	// MinHeartbeat lengthens the heartbeat period that the cluster recommends, which suits the default lease.
	MinHeartbeat time.Duration
	// MaxHeartbeat is the longest time between heartbeats that the leader may ask for. With zero, its requests are ignored.
	MaxHeartbeat time.Duration

	// Cluster is the id of the cluster to join. Empty accepts any cluster.
	Cluster string
	// The following fields describe the node to the cluster. The runtime only passes them on, in [session.Registration] and
	// [session.Hello].
	Address   string
	Lock      exitproof.Identity
	Labels    fsm.Labels
	Weight    uint32
	Schemes   *session.Schemes
	WarmUp    time.Duration
	Resizable bool
	Receipts  bool
	Failsafe  time.Duration
	Barriers  fsm.BarrierSupport
	// Checkpoints is Barriers for checkpoints, and CheckpointEvery the interval that the worker proposes.
	Checkpoints     fsm.BarrierSupport
	CheckpointEvery time.Duration
	// Traffic, if set, is called for each heartbeat. It must not block.
	Traffic func() *session.Traffic
	// Watchers is like Traffic.
	Watchers func() *session.Watchers
	// LostState, if set, is like Traffic. It returns an entry without a dispatcher for Heartbeat.Progress. leased says whether the gate is open.
	LostState func(leased bool) (session.Progress, bool)
	// HasPositions, if set, is like Traffic. A group's worker sends its running set only once that returns true.
	HasPositions func() bool

	// Clock and Timers default to the system clock.
	Clock  clock.Clock
	Timers clock.Timers
	// Timing holds the requested lease; the node uses the one granted at registration. Default: fence.DefaultTiming.
	Timing fence.Timing
	Limits Limits
	Logger hclog.Logger // nil disables logging
	// OnGateEdge, if set, is called for each transition of a gate. It runs under the gate's lock, so it must return quickly
	// and must not call the node.
	OnGateEdge func(fence.Edge)
	// Reason returns the reason code of a Dialer error, or "" if it has none. The default calls the error's ReasonCode method.
	Reason func(error) string
	// WaitForName is how long the first registration retries while the name belongs to a live incarnation, as it does for
	// one lease after a crash. After that, Run fails as soon as the leader still hears that incarnation. Zero fails immediately.
	WaitForName time.Duration
	// Abort is called when a runner is hung and could still cause a side effect. It must exit the process. If Abort is nil,
	// the placement's key range stays locked on this node until the runner returns.
	Abort func(reason string)
}

// Limits holds the runtime's timeouts. Zero fields take their value from [DefaultLimits].
type Limits struct {
	// BackoffMin and BackoffMax bound the delay before another attempt to register or to open a session.
	BackoffMin, BackoffMax time.Duration
	// StopGrace is how long a runner is expected to take to return after it has been asked to stop.
	StopGrace time.Duration
	// StopDeadline is how long a graceful shutdown waits for the runners.
	StopDeadline time.Duration
	// CloseBound is how long a runner may take to return after its incarnation has ended; see [Runner.Overdue].
	CloseBound time.Duration
	// RegisterTimeout and GoodbyeTimeout limit those calls of the Dialer.
	RegisterTimeout, GoodbyeTimeout time.Duration
	// ReportRepeat is the retransmission interval of unacknowledged reports.
	ReportRepeat time.Duration
}

// DefaultLimits returns the default timeouts.
func DefaultLimits() Limits {
	return Limits{
		BackoffMin: 50 * time.Millisecond, BackoffMax: time.Second,
		StopGrace: time.Second, StopDeadline: 10 * time.Second, CloseBound: 10 * time.Second,
		RegisterTimeout: 5 * time.Second, GoodbyeTimeout: 5 * time.Second,
		ReportRepeat: 500 * time.Millisecond,
	}
}

func (l Limits) withDefaults() Limits {
	d := DefaultLimits()
	return Limits{
		BackoffMin:      cmp.Or(l.BackoffMin, d.BackoffMin),
		BackoffMax:      cmp.Or(l.BackoffMax, d.BackoffMax),
		StopGrace:       cmp.Or(l.StopGrace, d.StopGrace),
		StopDeadline:    cmp.Or(l.StopDeadline, d.StopDeadline),
		CloseBound:      cmp.Or(l.CloseBound, d.CloseBound),
		RegisterTimeout: cmp.Or(l.RegisterTimeout, d.RegisterTimeout),
		GoodbyeTimeout:  cmp.Or(l.GoodbyeTimeout, d.GoodbyeTimeout),
		ReportRepeat:    cmp.Or(l.ReportRepeat, d.ReportRepeat),
	}
}

func (c Config) withDefaults() Config {
	if c.Clock == nil {
		c.Clock = clock.System()
	}
	if c.Timers == nil {
		c.Timers = clock.SystemTimers{}
	}
	if c.Timing == (fence.Timing{}) {
		c.Timing = fence.DefaultTiming()
	}
	if c.Reason == nil {
		c.Reason = reasonCode
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	c.Callee = cmp.Or(c.Callee, "runner")
	c.Limits = c.Limits.withDefaults()
	return c
}

// reasonCode is the default of Config.Reason.
func reasonCode(err error) string {
	if e, ok := errors.AsType[interface {
		error
		ReasonCode() string
	}](err); ok {
		return e.ReasonCode()
	}
	return ""
}

// validate returns an error for the first missing or invalid field.
func (c *Config) validate() error {
	switch {
	case c.Node == "":
		return errors.New("configure node: Node is required")
	case c.Dialer == nil:
		return errors.New("configure node: Dialer is required")
	case c.NewWorkload == nil:
		return errors.New("configure node: NewWorkload is required")
	case c.Weight > fsm.MaxWeight:
		return fmt.Errorf("configure node %s: Weight %d is above %d", c.Node, c.Weight, fsm.MaxWeight)
	}
	if err := c.Timing.Validate(); err != nil {
		return fmt.Errorf("configure node %s: %w", c.Node, err)
	}
	return cmp.Or(
		CheckLimit("BackoffMin", c.Limits.BackoffMin),
		CheckLimit("BackoffMax", c.Limits.BackoffMax),
		CheckLimit("StopGrace", c.Limits.StopGrace),
		CheckLimit("StopDeadline", c.Limits.StopDeadline),
		CheckLimit("CloseBound", c.Limits.CloseBound),
		CheckLimit("RegisterTimeout", c.Limits.RegisterTimeout),
		CheckLimit("GoodbyeTimeout", c.Limits.GoodbyeTimeout),
		CheckLimit("ReportRepeat", c.Limits.ReportRepeat),
	)
}

// CheckLimit returns an error if the value of the named field of a Limits struct is negative.
func CheckLimit[T int | time.Duration](name string, value T) error {
	if value < 0 {
		return advice.Errorf("configure node: Limits.%s is %d", name, value).
			Next("set it above zero, or to zero for the default")
	}
	return nil
}
