package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// The defaults of [Config].
const (
	DefaultLease         = 10 * time.Second
	DefaultStopGrace     = 10 * time.Second
	DefaultWarmUpTimeout = 15 * time.Second
)

// TLSFiles are the paths of the cluster's CA bundle, and of a certificate and key from `weir tls issue worker GROUP`.
type TLSFiles = client.TLSFiles

// Config configures a worker or a [Router]. Only Group is required.
type Config struct {
	// Group names the group to join.
	Group string
	// Count is the group's number of shards. A starting worker creates a missing group with it, and fails with [ErrCountMismatch] if
	// the group has another. With 0, the worker accepts any count or named shards, and waits for a missing group.
	Count int
	// Resizable declares that the handler works with whatever count each shard has; see [Shard.Keys]. The group can then be resized while
	// it runs, and Count is used only to create it. Once a group has been resized, workers without this are rejected.
	Resizable bool

	// Servers are the cluster's addresses, as HOST:PORT. The default is that of the weir command: WEIR_SERVERS, or else the
	// `weir dev` that runs in WEIR_DIR, or else the default ports of `weir dev`.
	Servers []string
	// TLS enables mutual TLS. If it is zero, the paths come from WEIR_TLS_CA, WEIR_TLS_CERT and WEIR_TLS_KEY.
	TLS TLSFiles
	// Dial opens connections to the servers, instead of TCP. If it is set, TLS is not read from the environment.
	Dial func(ctx context.Context, address string) (net.Conn, error)

	// Name must be unique among the group's live workers. The cluster lists the worker as the node GROUP/NAME. The default is the
	// host name with a random suffix. After a crash, a worker with the same name waits until its predecessor's shards are free.
	Name string
	// Address is what routers return for this worker's shards. The servers never connect to it. The other workers of a service do, to
	// forward requests and to check that it can be reached.
	Address string
	// Labels are matched against the group's placement rules. A worker without a Name also gets the label "host", with its host name,
	// unless that is set here. By that label the cluster spreads small groups, and recognizes a worker that has restarted.
	Labels map[string]string
	// Weight is the worker's capacity relative to the others. The default is 100.
	Weight uint32

	// Lease is how long the worker keeps its shards without reaching the cluster's leader, and therefore also how long the shards
	// of a lost worker have no owner, unless its exit can be proved. The default is 10 s, and the maximum 30 s.
	Lease time.Duration
	// Failsafe lets fenced work continue beyond the lease. Set it in all workers of a group, or in none.
	Failsafe Failsafe
	// ForbidDDL keeps package shardsql from creating or upgrading its tables and functions. Apply the output of `weir sql ddl` instead.
	ForbidDDL bool
	// LockDir is a local directory in which the worker holds a file lock until it and its child processes have exited. Another worker
	// of the group that shares the directory, or the restarted worker, then reports the exit, and the shards move at once.
	// The default is WEIR_LOCK_DIR, or else both /dev/shm and the temporary directory. With Dial or Clock, it is [NoLockDir].
	LockDir string
	// StopGrace is how long a handler may take to return after its context is canceled. The default is 10 s.
	StopGrace time.Duration
	// MaxWrite is for stores that check no tokens: the longest time from [Shard.Check] until the write takes effect. Check then
	// fails that long before the lease ends, and a successor starts no sooner than that long after the handler has returned,
	// or its process has exited.
	MaxWrite time.Duration
	// ProgressDeadline is how long a handler may run without calling [Shard.Progress], from its start on. A handler that misses it is
	// reported as stalled and canceled, and its shard is started again. The default is no deadline.
	ProgressDeadline time.Duration
	// Lag reports a shard whose work waits for too long, whatever the cause. Set it in every worker that polls.
	Lag Lag

	// OnBarrier is the group's action. When all shards have arrived at a barrier, one owner calls it, and the others wait until it has
	// succeeded. It is called again after an error, and on another shard if that owner is lost, so write with shardsql.Once.
	OnBarrier func(ctx context.Context, s *Shard, b Barrier) error
	// OnCheckpoint is the action of the group's checkpoints. It is like OnBarrier, but runs in a goroutine of its own while all handlers
	// work, including that of s. So rely only on b.Arrivals, and write with shardsql.Once, or conditionally on b.Token.
	OnCheckpoint func(ctx context.Context, s *Shard, b Barrier) error
	// CheckpointEvery, from 1 s to 24 hours, becomes the group's interval of checkpoints if the group has never had one. Afterwards,
	// only weir group update --checkpoint-every changes or ends that.
	CheckpointEvery time.Duration
	// BarrierCommitted reports whether the store has the commit of a barrier's action; use shardsql.Committed. A worker with OnBarrier
	// needs it for barriers in the stream. A shard passes such a barrier if this is true, and otherwise the shards meet and run the action.
	BarrierCommitted func(ctx context.Context, s *Shard, name string) (bool, error)
	// ArrivalValue returns the value with which the polls of package shardsql arrive at a barrier. It is called once the shard's
	// transactions have ended, and may only read. The default value is empty.
	ArrivalValue func(ctx context.Context, s *Shard) (string, error)
	// NoBarriers makes the cluster reject the group's barriers while this worker runs. Package service and weir run set it.
	NoBarriers bool

	// WarmUp loads a shard's state, which the handler gets from [Shard.Warmed]. In a planned move it is called while the previous owner
	// still works, and a failure cancels the move. It has no token, so it must not write, and the handler must catch up with later writes.
	// After a failover, it is called just before the handler. ctx ends when the state is no longer needed: the move has been canceled,
	// or the handler has returned.
	//
	// A worker with a WarmUp also keeps working after the context of [Run] has ended, until its successors have warmed up.
	WarmUp func(ctx context.Context, a Assignment) (any, error)
	// WarmUpTimeout limits how long a move waits for this worker's WarmUp before it is canceled, and how long this worker's shutdown
	// waits for its successors. The default is 15 s, and the maximum 10 minutes.
	WarmUpTimeout time.Duration
	// ReportsReady means that the handler calls [Shard.Ready]. Until then, health counts the shard as starting, and routers wait.
	ReportsReady bool
	// Receipts tells routers that the server at Address confirms each request that is routed to it. Package service sets it.
	Receipts bool
	// Traffic counts requests for the worker's heartbeats and metrics. Package service sets it.
	Traffic *TrafficMeter

	// Abort replaces the response to a handler that exceeds StopGrace. Go cannot stop a goroutine, so by default all workers of the
	// [Process] hand over their other shards, and the process exits with status 1.
	//
	// If Abort is set, it is called at once for each such handler, and nothing is handed over. If it returns, the worker carries on,
	// and keeps the shard until the handler returns or the lease expires. To replace only the exit, set Process.Exit instead.
	Abort func(error)
	// Process is the process that the worker belongs to. The default is [DefaultProcess].
	Process *Process

	// Trace wraps each transaction of package shardsql, including its commit, for tracing or metrics.
	Trace Tracer
	// Logger receives failures and connection problems. The default writes warnings to standard error. See also [Slog].
	Logger hclog.Logger
	// Clock measures the lease. Only tests should replace the default, which is the system clock.
	Clock clock.Clock
}

func (c Config) withDefaults() Config {
	c.Lease = cmp.Or(c.Lease, DefaultLease)
	c.StopGrace = cmp.Or(c.StopGrace, DefaultStopGrace)
	c.WarmUpTimeout = cmp.Or(c.WarmUpTimeout, DefaultWarmUpTimeout)
	if c.Name == "" {
		host, _ := os.Hostname() // an unknown host name is empty
		c.Name, c.Labels = uniqueName(host), withHostLabel(c.Labels, host)
	}
	if c.Logger == nil {
		c.Logger = hclog.New(&hclog.LoggerOptions{Name: "weir", Level: hclog.Warn})
	}
	c.Process = cmp.Or(c.Process, DefaultProcess)
	return c
}

// Validate returns an error if a setting is invalid. [Run] and [NewRouter] call it too.
func (c Config) Validate() error {
	c = c.withDefaults()
	if err := fsm.CheckGroupName(c.Group); err != nil {
		return fmt.Errorf("group %q: %w", c.Group, err)
	}
	switch {
	case c.Count < 0 || c.Count > fsm.MaxShardsPerCommand:
		return advice.Errorf("the count of shards is %d", c.Count).
			Next("set it from 0 to %d, or use named shards", fsm.MaxShardsPerCommand)
	case fsm.CheckShardName(string(fsm.WorkerName(c.Group, c.Name))) != nil:
		return advice.Errorf("the worker name %q is invalid", c.Name).Next("use printable text, so that GROUP/NAME has at most 128 bytes")
	case c.Lease < fence.MinLease || c.Lease > fence.MaxLease:
		return advice.Errorf("the lease is %v", c.Lease).Next("set it from %v to %v", fence.MinLease, fence.MaxLease)
	case c.WarmUpTimeout < time.Millisecond || c.WarmUpTimeout > fsm.MaxWarmUpMS*time.Millisecond:
		return advice.Errorf("the timeout of a warm-up is %v", c.WarmUpTimeout).Next("set it from 1ms to 10m")
	case c.NoBarriers && (c.OnBarrier != nil || c.ArrivalValue != nil):
		return errors.New("BARRIER_UNSUPPORTED: a service, or another worker with NoBarriers, cannot have OnBarrier or ArrivalValue")
	case c.NoBarriers && c.usesCheckpoints():
		return errors.New("BARRIER_UNSUPPORTED: a service, or another worker with NoBarriers, cannot have OnCheckpoint or CheckpointEvery")
	case c.CheckpointEvery != 0 && (c.CheckpointEvery < fsm.MinCheckpointEveryMS*time.Millisecond || c.CheckpointEvery > fsm.MaxCheckpointEveryMS*time.Millisecond):
		return advice.Errorf("the interval of checkpoints is %v", c.CheckpointEvery).Next("set it from 1s to 24h")
	case c.StopGrace < 0 || c.MaxWrite < 0 || c.ProgressDeadline < 0:
		return errors.New("the stop grace, the progress deadline and the maximum write time must not be negative")
	}
	return cmp.Or(c.timing().CheckWriteTime(c.MaxWrite), c.Failsafe.checkLimit(), c.Lag.check())
}

// timing sends ten heartbeats in the usable part of a long lease. That still leaves nine tenths of it to outlast an outage.
func (c Config) timing() fence.Timing {
	timing := fence.DefaultTiming().WithLease(c.Lease)
	timing.Heartbeat = max(timing.Heartbeat, min((c.Lease-c.MaxWrite)/10, time.Second))
	return timing
}

// maxHeartbeat returns how far the leader of a large fleet may space the heartbeats, or zero if the lease is too short for that. Two
// thirds of the usable lease, and at least 5 s, remain to outlast an election.
func (c Config) maxHeartbeat() time.Duration {
	usable := c.Lease - c.MaxWrite
	if longest := min(usable/3, usable-5*time.Second); longest > time.Second {
		return longest
	}
	return 0
}
