package dispatcher

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/exitproof"
	"github.com/weir-project/weir/internal/node/noderuntime"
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

// LockIdentity identifies a file lock that a process holds until it exits. By acquiring the same lock, a successor proves
// that the process has exited. Inode is zero if the lock proves nothing, as on a network file system.
type LockIdentity struct {
	BootID        string
	Device, Inode uint64
}

// Proves reports whether holding the lock proves that no other process holds it.
func (l LockIdentity) Proves() bool { return exitproof.Identity(l).Proves() }

// Config configures a Node. Node, Dialer, Sources and Sinks are required. The other fields have defaults that suit a worker
// on one machine.
type Config struct {
	Node fsm.NodeName
	// Cluster is the id of the cluster to join. Empty accepts any cluster.
	Cluster string
	// Address is for display only.
	Address string
	// Lock, if set, lets the next process with this name take over at once after a crash, without waiting for the lease.
	Lock LockIdentity
	// Dialer connects the node to the cluster.
	Dialer Dialer
	// Sources and Sinks return the implementation for a URI. They are called for each dispatcher and must be safe for
	// concurrent use.
	Sources func(uri string) (Source, error)
	Sinks   func(uri string) (Sink, error)
	// SourceSchemes and SinkSchemes are the URI schemes that Sources and Sinks support, such as "postgres". The scheduler
	// assigns the node only changefeeds that match both. An empty list matches every scheme. If both lists are empty, then from
	// feature level 4 on the node gets only the changefeeds that no node with a list supports.
	SourceSchemes, SinkSchemes []string
	// Labels and Weight describe the node to the scheduler. Every registration applies them before the node gets work. A label
	// therefore overrides one that an administrator has set under the same key, and a nonzero Weight overrides the
	// administrator's weight. Both need feature level 4: below it, the node retries its registration until the cluster is
	// upgraded.
	Labels map[string]string
	Weight uint32
	// Authorize is called with the URI of a source or sink before the node touches it; an error denies access. A
	// *StopError supplies the reason code, which is otherwise ReasonNotAllowed. It must be safe for concurrent use. Nil
	// allows every URI.
	Authorize func(uri string) error
	// Clock and Timers default to the system clock.
	Clock  clock.Clock
	Timers clock.Timers
	// Timing holds the requested lease; the node uses the one granted at registration. Default: fence.DefaultTiming.
	Timing fence.Timing
	Limits Limits
	Logger hclog.Logger // nil disables logging
	// Ledger, if set, records every gate transition and sink call.
	Ledger Ledger
	// Wall returns the wall clock in Unix milliseconds. It is used only to compute lag. Default: the system clock.
	Wall func() int64
	// Reason returns the reason code of a Dialer error, or "" if it has none. The default calls the error's ReasonCode
	// method, which the errors of api/client implement.
	Reason func(error) string
	// WaitForName is how long the first registration retries while the name belongs to a live incarnation, as it does for
	// one lease after a crash. After that, Run assumes that another process uses the name and fails. Zero fails immediately.
	// If that incarnation's lease is longer than the default, the wait is extended by the difference.
	WaitForName time.Duration
	// Abort is called when a sink has not returned within Limits.CloseBound after the gate closed. It must exit the process.
	// If Abort is nil, the dispatcher's range stays locked on this node until the sink returns.
	Abort func(reason string)
}

// Limits holds a node's concurrency limits and timeouts. Zero fields take their value from DefaultLimits.
type Limits struct {
	// ConcurrentStarts limits how many dispatchers start concurrently. A start stops counting after StartPatience, so that a
	// hung sink cannot block the others.
	// One trigger may start in addition.
	ConcurrentStarts int
	StartPatience    time.Duration
	// StartTimeout bounds the startup of a dispatcher.
	StartTimeout time.Duration
	// A batch always holds whole transactions. It is written when it has BatchRows rows, or BatchDelay after its first row.
	// BatchDelay is zero by default: rows are written at once, and those that arrive during a write form the next batch. A
	// batch without rows only advances the sink's resume position, and is written after ProgressDelay.
	BatchRows     int
	BatchDelay    time.Duration
	ProgressDelay time.Duration
	// Retries is how many consecutive transient sink errors a dispatcher retries before it stops; but see [ErrSinkLocked].
	Retries int
	// BackoffMin and BackoffMax bound the delay between retries.
	BackoffMin, BackoffMax time.Duration
	// StopGrace is how long a sink call may continue after a stop order before it is cancelled.
	StopGrace time.Duration
	// LastWord applies to a dispatcher that is stopped while it holds the permission to write a barrier. It is how long the
	// dispatcher waits for the leader to acknowledge the outcome of that write, before it reports that it has stopped.
	LastWord time.Duration
	// StopDeadline is how long a graceful shutdown waits for dispatchers to close.
	StopDeadline time.Duration
	// CloseBound is how long a sink may take to return after the gate closes; see Config.Abort.
	CloseBound time.Duration
	// RegisterTimeout and GoodbyeTimeout limit those calls.
	RegisterTimeout, GoodbyeTimeout time.Duration
	// ReportRepeat is the retransmission interval of unacknowledged reports.
	ReportRepeat time.Duration
}

// DefaultLimits returns limits for a node with up to a few thousand dispatchers.
func DefaultLimits() Limits {
	r := noderuntime.DefaultLimits()
	return Limits{
		ConcurrentStarts: 16, StartPatience: 2 * time.Second, StartTimeout: 30 * time.Second,
		BatchRows: 8000, ProgressDelay: time.Second,
		Retries: 5, BackoffMin: r.BackoffMin, BackoffMax: r.BackoffMax,
		StopGrace: r.StopGrace, LastWord: 2 * time.Second, StopDeadline: r.StopDeadline, CloseBound: r.CloseBound,
		RegisterTimeout: r.RegisterTimeout, GoodbyeTimeout: r.GoodbyeTimeout,
		ReportRepeat: r.ReportRepeat,
	}
}

func (l Limits) withDefaults() Limits {
	d := DefaultLimits()
	return Limits{
		ConcurrentStarts: cmp.Or(l.ConcurrentStarts, d.ConcurrentStarts),
		StartPatience:    cmp.Or(l.StartPatience, d.StartPatience),
		StartTimeout:     cmp.Or(l.StartTimeout, d.StartTimeout),
		BatchRows:        cmp.Or(l.BatchRows, d.BatchRows),
		BatchDelay:       cmp.Or(l.BatchDelay, d.BatchDelay),
		ProgressDelay:    cmp.Or(l.ProgressDelay, d.ProgressDelay),
		Retries:          cmp.Or(l.Retries, d.Retries),
		BackoffMin:       cmp.Or(l.BackoffMin, d.BackoffMin),
		BackoffMax:       cmp.Or(l.BackoffMax, d.BackoffMax),
		StopGrace:        cmp.Or(l.StopGrace, d.StopGrace),
		LastWord:         cmp.Or(l.LastWord, d.LastWord),
		StopDeadline:     cmp.Or(l.StopDeadline, d.StopDeadline),
		CloseBound:       cmp.Or(l.CloseBound, d.CloseBound),
		RegisterTimeout:  cmp.Or(l.RegisterTimeout, d.RegisterTimeout),
		GoodbyeTimeout:   cmp.Or(l.GoodbyeTimeout, d.GoodbyeTimeout),
		ReportRepeat:     cmp.Or(l.ReportRepeat, d.ReportRepeat),
	}
}

// withDefaults fills in the fields that workers use. The runtime has its own defaults for the others.
func (c Config) withDefaults() Config {
	if c.Clock == nil {
		c.Clock = clock.System()
	}
	if c.Timers == nil {
		c.Timers = clock.SystemTimers{}
	}
	if c.Wall == nil {
		c.Wall = func() int64 { return clock.Wall().UnixMilli() }
	}
	c.Limits = c.Limits.withDefaults()
	return c
}

func (c *Config) schemes() *session.Schemes {
	return session.NewSchemes(c.SourceSchemes, c.SinkSchemes)
}

// runtimeConfig returns the settings of the node runtime, which validates them.
func (c *Config) runtimeConfig(declared fsm.Labels, newWorkload func(*noderuntime.Incarnation) noderuntime.Workload) noderuntime.Config {
	r := noderuntime.Config{
		Node: c.Node, Dialer: c.Dialer, NewWorkload: newWorkload, Callee: "sink",
		Cluster: c.Cluster, Address: c.Address, Lock: exitproof.Identity(c.Lock),
		Labels: declared, Weight: c.Weight, Schemes: c.schemes(),
		Clock: c.Clock, Timers: c.Timers, Timing: c.Timing, Logger: c.Logger,
		Reason: c.Reason, WaitForName: c.WaitForName, Abort: c.Abort,
		Limits: noderuntime.Limits{
			BackoffMin: c.Limits.BackoffMin, BackoffMax: c.Limits.BackoffMax,
			StopGrace: c.Limits.StopGrace, StopDeadline: c.Limits.StopDeadline, CloseBound: c.Limits.CloseBound,
			RegisterTimeout: c.Limits.RegisterTimeout, GoodbyeTimeout: c.Limits.GoodbyeTimeout,
			ReportRepeat: c.Limits.ReportRepeat,
		},
	}
	if c.Ledger != nil {
		r.OnGateEdge = c.Ledger.Gate
	}
	return r
}

// validate returns an error for the first missing or invalid field among those that only replication uses.
func (c *Config) validate() error {
	switch {
	case c.Sources == nil:
		return errors.New("configure node: Sources is required")
	case c.Sinks == nil:
		return errors.New("configure node: Sinks is required")
	}
	for _, scheme := range slices.Concat(c.SourceSchemes, c.SinkSchemes) {
		if scheme == "" || scheme != session.SchemeOf(scheme) || !utf8.ValidString(scheme) {
			return advice.Errorf("configure node %s: %q is not a URI scheme", c.Node, scheme).
				Next("use the part of the URI before the colon")
		}
	}
	return cmp.Or(
		noderuntime.CheckLimit("ConcurrentStarts", c.Limits.ConcurrentStarts),
		noderuntime.CheckLimit("StartPatience", c.Limits.StartPatience),
		noderuntime.CheckLimit("StartTimeout", c.Limits.StartTimeout),
		noderuntime.CheckLimit("BatchRows", c.Limits.BatchRows),
		noderuntime.CheckLimit("BatchDelay", c.Limits.BatchDelay),
		noderuntime.CheckLimit("ProgressDelay", c.Limits.ProgressDelay),
		noderuntime.CheckLimit("Retries", c.Limits.Retries),
		noderuntime.CheckLimit("LastWord", c.Limits.LastWord),
	)
}
