package serve

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"sync"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// LedgerLine is one line of an agent's ledger, which checkers read without sharing code with the product. Times are
// CLOCK_BOOTTIME nanoseconds, comparable across the processes of a machine. An "attempt" line precedes its sink call, so
// that the call is recorded even if the process dies during it.
type LedgerLine struct {
	// Event is "gate", "attempt", "outcome" or "barrier".
	Event string `json:"event"`
	// At is when the line was written.
	At          int64  `json:"at"`
	Node        string `json:"node"`
	Incarnation string `json:"incarnation"`
	// Opening numbers the intervals during which the gate was open.
	Opening uint64 `json:"opening"`

	// Fields of "gate" lines. Edge is "opened", "closed" or "fenced". NoticedAt is when the gate detected the transition.
	// Deadline is the lease deadline; for a closing, no write started after it.
	Edge      string `json:"edge,omitempty"`
	Reason    string `json:"reason,omitempty"`
	NoticedAt int64  `json:"noticed_at,omitempty"`
	Deadline  int64  `json:"deadline,omitempty"`

	// Fields of sink calls. Call is "claim", "write" or "event". The fencing token (Epoch, Claim) covers the keys [From, To)
	// of Table at Sink. Keys are hexadecimal, and an empty To is unbounded.
	Call       string `json:"call,omitempty"`
	Dispatcher uint64 `json:"dispatcher,omitempty"`
	Epoch      string `json:"epoch,omitempty"`
	Claim      uint64 `json:"claim,omitempty"`
	Sink       string `json:"sink,omitempty"`
	Table      string `json:"table,omitempty"`
	From       string `json:"from,omitempty"`
	To         string `json:"to,omitempty"`
	// Begun is read before the call, Allowed just before the last successful lease check (0 if none), and Returned after the
	// call. Any effect lies between Allowed and Returned.
	Begun    int64 `json:"begun,omitempty"`
	Allowed  int64 `json:"allowed,omitempty"`
	Returned int64 `json:"returned,omitempty"`
	// Outcome is "accepted", "refused" (the gate was closed), "fenced" (the sink rejected the token), "unknown" (possibly
	// applied) or "failed" (not sent).
	Outcome string `json:"outcome,omitempty"`
	Resume  string `json:"resume,omitempty"`
	Rows    int    `json:"rows,omitempty"`
	Error   string `json:"error,omitempty"`

	// Fields of "event" calls and "barrier" lines. Run and Key identify the barrier, and Permission the write permission.
	// Step records that the dispatcher is blocked at the barrier ("waiting"), has written it, or has moved on ("passed").
	// Recorded means that the sink had already applied it.
	Changefeed string `json:"changefeed,omitempty"`
	Run        uint64 `json:"run,omitempty"`
	Key        string `json:"key,omitempty"`
	Permission uint64 `json:"permission,omitempty"`
	Step       string `json:"step,omitempty"`
	Recorded   bool   `json:"recorded,omitempty"`
}

// ledger appends lines to a file. Each line is one unbuffered write, so that it survives a process crash.
type ledger struct {
	node  string
	clock clock.Clock

	queued  sync.Mutex
	queue   []LedgerLine // gate transitions not yet written
	pending sync.WaitGroup

	mu   sync.Mutex
	file *os.File
	err  error
}

func openLedger(path string, node fsm.NodeName, c clock.Clock) (*ledger, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open ledger: %w", err)
	}
	return &ledger{node: string(node), clock: c, file: file}, nil
}

// stamp sets a line's node and time.
func (l *ledger) stamp(line LedgerLine) LedgerLine {
	line.At, line.Node = int64(l.clock.Now().Boot), l.node
	return line
}

// append writes the queued lines, then the given ones.
func (l *ledger) append(lines ...LedgerLine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queued.Lock()
	lines = append(l.queue, lines...)
	l.queue = nil
	l.queued.Unlock()
	for _, line := range lines {
		raw, err := json.Marshal(line)
		if l.err != nil {
			return
		}
		if err == nil {
			_, err = l.file.Write(append(raw, '\n'))
		}
		l.err = err
	}
}

// Close flushes the queue, closes the file and returns the first write error.
func (l *ledger) Close() error {
	l.pending.Wait()
	l.append()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.file.Close(); l.err == nil {
		l.err = err
	}
	if l.err != nil {
		return fmt.Errorf("write ledger: %w", l.err)
	}
	return nil
}

// Gate implements dispatcher.Ledger. It runs under the gate's lock and must not block on disk, so it queues the transition.
// The queue is flushed before the next sink call at the latest.
func (l *ledger) Gate(e fence.Edge) {
	line := l.stamp(LedgerLine{
		Event: "gate", Incarnation: fsm.Incarnation(e.Incarnation).String(), Opening: e.Opening, Edge: e.Kind.String(),
		Reason: e.Reason.String(), NoticedAt: int64(e.At.Boot), Deadline: int64(e.Deadline.Boot),
	})
	l.queued.Lock()
	l.queue = append(l.queue, line)
	l.queued.Unlock()
	l.pending.Go(func() { l.append() })
}

// Attempt implements dispatcher.Ledger.
func (l *ledger) Attempt(c dispatcher.SinkCall) { l.append(l.stamp(callLine("attempt", c))) }

// Outcome implements dispatcher.Ledger.
func (l *ledger) Outcome(c dispatcher.SinkCall) { l.append(l.stamp(callLine("outcome", c))) }

// Event implements dispatcher.Ledger.
func (l *ledger) Event(n dispatcher.BarrierStep) {
	line := l.stamp(LedgerLine{
		Event: "barrier", Incarnation: n.Incarnation.String(), Dispatcher: uint64(n.Dispatcher), Epoch: n.Epoch.String(),
		Changefeed: n.Changefeed, Run: n.Key.Run, Key: n.Key.At.String(), Permission: n.Permission, Step: n.Kind.String(),
		Recorded: n.Recorded,
	})
	line.At = int64(n.At.Boot)
	l.append(line)
}

func callLine(event string, c dispatcher.SinkCall) LedgerLine {
	line := LedgerLine{
		Event: event, Incarnation: c.Incarnation.String(), Opening: c.Opening, Call: c.Kind.String(),
		Dispatcher: uint64(c.Dispatcher), Epoch: c.Token.Epoch.String(), Claim: c.Token.Claim, Sink: c.Sink,
		Table: c.Table.String(), From: hex.EncodeToString([]byte(c.Span.Start)), To: hex.EncodeToString([]byte(c.Span.End)),
		Begun: int64(c.Begun.Boot), Rows: c.Rows, Resume: c.Resume.String(),
	}
	if c.Kind == dispatcher.CallBarrier {
		line.Run, line.Key, line.Permission = c.Event.Run, c.Event.At.String(), c.Permission
	}
	if event == "attempt" {
		return line
	}
	line.Allowed, line.Returned, line.Outcome = int64(c.Allowed.Boot), int64(c.Returned.Boot), c.Outcome.String()
	if c.Err != nil {
		line.Error = c.Err.Error()
	}
	return line
}
