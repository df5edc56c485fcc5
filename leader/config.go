package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// Proposer appends commands to the Raft log. Both methods block until the entry is applied on this server, and return one
// verdict per proposal. After an error the outcome may be unknown. Both return promptly when ctx is done.
//
// Every proposal carries the leader term in which it was created, and must not be appended under another term.
// The log must put [Leader.PendingTicks] at the start of each entry.
type Proposer interface {
	Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error)
	// ProposeTick bypasses the queue and its limits, because leases depend on ticks.
	ProposeTick(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error)
}

// Viewer returns this server's applied state. View must be cheap and monotonic, and must reflect every proposal for which
// the Proposer has returned a verdict.
type Viewer interface {
	View() *fsm.View
}

// Config holds the dependencies and settings of a Leader.
type Config struct {
	Proposer Proposer
	Viewer   Viewer
	// Confirm returns nil once a majority of the voters has confirmed the term, in response to messages that were sent after the
	// call. It renews leases without a log entry; see renewal.go.
	Confirm func(ctx context.Context, term uint64) error
	// HasQuorum reports whether a majority of the voters has responded lately. While it is false, the leader serves no sessions. It
	// must not block, nor depend on a disk, since Confirm does not. Nil means always.
	HasQuorum func() bool
	// SinceBulk returns how long ago the state machine was last busy with an entry that takes long on every server. The leader does
	// not count that time towards stepping down. It must not block. Nil means never.
	SinceBulk func() time.Duration
	// Changed returns a channel that is closed when the next entry is applied. If it is nil, the leader polls the Viewer. Only the
	// simulation needs that, because its tasks can wait for timers but not for channels.
	Changed func() <-chan struct{}
	// Appends holds when this process received log entries; it outlives terms.
	Appends *fence.Appends
	Clock   clock.Clock
	Timers  clock.Timers
	Timing  fence.Timing
	// Limits bound the scheduler; the zero value means scheduler.DefaultLimits.
	Limits scheduler.Limits
	// SplitKeys returns the keys at which to split a dispatcher. Nil selects the key that its node reports, if the
	// replicated policy enables splits. It is called from the scheduling loop and must return quickly.
	SplitKeys func(fsm.Dispatcher) ([]string, bool)
	// Checker runs checks of a node's access to a source and a sink. If it is nil, no node is checked or named in health.
	Checker Checker
	// StepDown asks the server to step down. It is called from within Run and must not wait for Run to return.
	StepDown func(reason string)
	// LeaderAddress returns the current leader's gRPC address, or "" if unknown, to redirect nodes. It may be nil.
	LeaderAddress func() string
	// WallMS is the wall clock in Unix milliseconds, for display.
	WallMS func() int64
	// LastLag returns the last lag that a former leader has recorded for a changefeed, and its Unix time. It may be nil.
	LastLag func(changefeed string) (lagMS, atMS int64, ok bool)
	Logger  hclog.Logger
}

// Validate returns an error that lists every missing or invalid field.
func (c *Config) Validate() error {
	var errs []error
	for _, p := range []struct {
		name string
		set  bool
	}{
		{"Proposer", c.Proposer != nil},
		{"Viewer", c.Viewer != nil},
		{"Confirm", c.Confirm != nil},
		{"Appends", c.Appends != nil},
		{"Clock", c.Clock != nil},
		{"Timers", c.Timers != nil},
		{"StepDown", c.StepDown != nil},
		{"WallMS", c.WallMS != nil},
		{"Logger", c.Logger != nil},
	} {
		if !p.set {
			errs = append(errs, fmt.Errorf("%s is required", p.name))
		}
	}
	return errors.Join(append(errs, c.Timing.Validate(), c.Limits.Validate())...)
}

// Intervals and limits of the leader's loops. None is part of the protocol.
const (
	// reconcileEvery is the interval at which the leader checks outstanding orders. It is also the longest time that a change of the
	// state waits for a round; see awaitRound.
	reconcileEvery = 20 * time.Millisecond
	// retransmitEvery is the retransmission interval of outstanding orders.
	retransmitEvery = 500 * time.Millisecond
	// retransmitActionEvery applies instead to the order for a group's action, which can have megabytes and last for minutes.
	retransmitActionEvery = 5 * time.Second
	// After a round that took t, the reconcile loop sleeps for at least idleFactor*t. This bounds its CPU use under a large
	// backlog.
	idleFactor = 3
	// ordersPerMessage limits one message, and ordersWindow the outstanding orders per node.
	ordersPerMessage = 500
	ordersWindow     = 4_000
	// planEvery is the scheduler's period. perProposal limits the commands per Propose call.
	planEvery   = 200 * time.Millisecond
	perProposal = 256
	// A round in which backlogStarts placements begin is likely to have left more.
	backlogStarts = 128
	// followFor is how long reports start further rounds after such a round, or one with moves.
	followFor = time.Second
	// maxPlanRest and maxExpiryRest limit how much later the scheduler and expiries react in a large fleet; see scanLimiter.
	maxPlanRest   = 2 * time.Second
	maxExpiryRest = 500 * time.Millisecond
	// reportsPerEntry and reportBytes limit one log entry. maxQueuedReports limits a node's inbox; the node retransmits
	// reports that are dropped.
	reportsPerEntry  = 500
	reportBytes      = 48 << 10
	maxQueuedReports = 1 << 16
	// maxQueuedBarrierMessages limits each of a session's queues of barrier reports, responses and polls.
	maxQueuedBarrierMessages = 1_024
	maxQueuedBarrierBytes    = 8 << 20
	// barriersPerMessage and barriersPerRound limit a session's barrier orders per message and per reconcile round.
	barriersPerMessage = 16
	barriersPerRound   = 256
	// Every pollEvery, the leader looks for barriers that have been open for pollAfter, and polls the nodes that they are
	// waiting for. It polls a node about a barrier at most once per repollAfter. pollScanLimit limits the dispatchers that a
	// round scans.
	pollAfter     = 2 * time.Second
	pollEvery     = time.Second
	repollAfter   = 5 * time.Second
	pollScanLimit = 4_096
	// checkpointEvery is how often watermarks advance. If a running set changes between building such a command and applying
	// it, the command is rejected, and is rebuilt at once for up to checkpointTries attempts.
	checkpointEvery = time.Second
	checkpointTries = 5
	// maxSetVersions limits a node's setHistory per changefeed. maxAdditions is the size at which the history is pruned.
	maxSetVersions = 64
	maxAdditions   = 1 << 12
	// drainsEvery is how often drains are checked for completion, besides after a heartbeat that shows one.
	drainsEvery = 500 * time.Millisecond
	// rateWindow is the window over which row rates are measured. A rate is not shown after rateStale without progress. Once
	// a node has sent heartbeats for rateKnown, its dispatchers without progress count as idle.
	rateWindow = 2 * time.Second
	rateStale  = 10 * time.Second
	rateKnown  = 10 * time.Second
	// maxBusiest is how many of a node's busiest placements the scheduler sees.
	maxBusiest = 16
	// maxQueuedAcks limits a session's unsent report acks. A dropped ack is regenerated when the node retransmits.
	maxQueuedAcks = 1 << 16
	// maxOrphans limits a node's outstanding orphan stops, leaving half of the window for regular orders. The set hash
	// reveals any remaining orphans later.
	maxOrphans = ordersWindow / 2
	// listAfter is how long set hashes must differ before the leader requests a node's placement list. listAfterBusy applies
	// while orders are pending, when brief mismatches are normal.
	listAfter     = time.Second
	listAfterBusy = 5 * time.Second
	// closeWithin is the timeout for sending a Close message.
	closeWithin = 100 * time.Millisecond
	// rejectionBackoffMS and maxRejectionBackoffMS bound the backoff, in state-machine time, before a rejected scheduler
	// command is retried on an unchanged subject. maxRejections limits how many rejections are tracked.
	rejectionBackoffMS    = 1_000
	maxRejectionBackoffMS = 30_000
	maxRejections         = 1 << 16
)
