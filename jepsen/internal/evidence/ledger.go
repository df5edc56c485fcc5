package evidence

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// Line is a line of an agent's ledger. All times are CLOCK_BOOTTIME in nanoseconds.
type Line struct {
	Event       string `json:"event"`
	At          int64  `json:"at"`
	Node        string `json:"node"`
	Incarnation string `json:"incarnation"`
	Opening     uint64 `json:"opening"`

	Edge      string `json:"edge"`
	Reason    string `json:"reason"`
	NoticedAt int64  `json:"noticed_at"`
	Deadline  int64  `json:"deadline"`

	Call       string `json:"call"`
	Dispatcher uint64 `json:"dispatcher"`
	Epoch      string `json:"epoch"`
	Claim      uint64 `json:"claim"`
	Sink       string `json:"sink"`
	Table      string `json:"table"`
	From       string `json:"from"`
	To         string `json:"to"`
	Begun      int64  `json:"begun"`
	Allowed    int64  `json:"allowed"`
	Returned   int64  `json:"returned"`
	Outcome    string `json:"outcome"`
	Resume     string `json:"resume"`
	Rows       int    `json:"rows"`
	Error      string `json:"error"`

	Changefeed string `json:"changefeed"`
	Run        uint64 `json:"run"`
	Key        string `json:"key"`
	Permission uint64 `json:"permission"`
	Step       string `json:"step"`
	Recorded   bool   `json:"recorded"`
}

// Call is one call to a sink by an agent.
type Call struct {
	Node, Incarnation string
	Opening           uint64
	Kind              string
	Dispatcher        uint64
	Epoch             Epoch
	Claim             uint64
	Sink, Table       string
	Span              Span
	Begun             int64
	// Allowed is the time of the last successful lease check, or 0 if none is known. Returned is 0 if the process died
	// during the call.
	Allowed, Returned int64
	// Waited is the latest time at which an unfinished call is known to have been in flight, or 0.
	Waited  int64
	Outcome string
	Error   string
	// Arrived is the ts through which all rows are in the sink after the call. For a claim it is the resume position.
	Arrived uint64
}

// Unfinished reports whether the process died during the call.
func (c *Call) Unfinished() bool { return c.Returned == 0 }

// Step records a dispatcher's progress through a barrier.
type Step struct {
	Node, Incarnation string
	Dispatcher        uint64
	Epoch             Epoch
	Changefeed        string
	Run               uint64
	// Key is the barrier's position, as the agent prints it.
	Key string
	// Kind is "waiting" (all earlier rows are flushed), "written" or "passed".
	Kind       string
	Permission uint64
	// Recorded is set if the sink already had the barrier, so the write was skipped.
	Recorded bool
	At       int64
}

// GateTransition records that an agent's gate opened, closed or was fenced. Opening numbers the periods in which the gate of
// this incarnation was open. NoticedAt is when the agent saw the transition, which for a paused agent is later than Deadline.
type GateTransition struct {
	Node, Incarnation string
	Opening           uint64
	Kind              string // opened, closed, fenced
	NoticedAt         int64
	Deadline          int64
	Reason            string
}

// Span is a key range; keys are hexadecimal, an empty To has no end.
type Span struct{ From, To string }

// Overlaps reports whether the ranges have a key in common.
func (s Span) Overlaps(o Span) bool {
	return (s.To == "" || o.From < s.To) && (o.To == "" || s.From < o.To)
}

// Covers reports whether every key of o is in s.
func (s Span) Covers(o Span) bool {
	return s.From <= o.From && (s.To == "" || (o.To != "" && o.To <= s.To))
}

// Epoch is a placement epoch. Epochs compare numerically.
type Epoch uint64

// String formats the epoch as GENERATION.SEQUENCE, or as a plain number in generation 0.
func (e Epoch) String() string {
	if e.Generation() != 0 {
		return fmt.Sprintf("%d.%d", e.Generation(), e.Sequence())
	}
	return strconv.FormatUint(uint64(e), 10)
}

// Generation returns the cluster generation, which increases with each restore.
func (e Epoch) Generation() uint64 { return uint64(e) >> sequenceBits }

// Sequence is the epoch without its generation.
func (e Epoch) Sequence() uint64 { return uint64(e) & (1<<sequenceBits - 1) }

// ParseEpoch reads GENERATION.SEQUENCE, or a plain number.
func ParseEpoch(text string) (Epoch, error) {
	high, low, dotted := strings.Cut(text, ".")
	if !dotted {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("epoch %q: %w", text, err)
		}
		return Epoch(n), nil
	}
	g, gerr := strconv.ParseUint(high, 10, 32)
	n, nerr := strconv.ParseUint(low, 10, sequenceBits)
	if err := errors.Join(gerr, nerr); err != nil {
		return 0, fmt.Errorf("epoch %q: %w", text, err)
	}
	return Epoch(g<<sequenceBits | n), nil
}

// sequenceBits is how many low bits of a token are its sequence number, as the API documents.
const sequenceBits = 36

// Agents holds the contents of all agent ledgers.
type Agents struct {
	Calls []Call
	Edges []GateTransition
	Steps []Step
}

// ReadLedgers reads agent ledgers in line order. It ignores a torn last line, which a killed process may leave.
func ReadLedgers(paths []string) (*Agents, error) {
	a := &Agents{}
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read ledger: %w", err)
		}
		if err := a.parse(raw); err != nil {
			return nil, fmt.Errorf("ledger %s: %w", path, err)
		}
	}
	return a, nil
}

type callKey struct {
	node, incarnation string
	dispatcher        uint64
	epoch             string
	claim             uint64
	kind              string
	begun             int64
}

func (a *Agents) parse(raw []byte) error {
	open, n := map[callKey]int{}, 0
	for line := range bytes.Lines(raw) {
		n++
		var l Line
		err := unmarshal(line, &l)
		if err == nil {
			err = a.add(&l, open)
		} else if torn := !bytes.HasSuffix(line, []byte("\n")); torn {
			break
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", n, err)
		}
	}
	return nil
}

// unmarshal parses a line. A killed agent can leave half a record, and its successor then appends to the same line. In that
// case only the last record of the line is parsed.
func unmarshal(raw []byte, l *Line) error {
	err := json.Unmarshal(raw, l)
	if at := bytes.LastIndex(raw, []byte(`{"event":`)); err != nil && at > 0 {
		*l = Line{}
		return json.Unmarshal(raw[at:], l)
	}
	return err
}

func (a *Agents) add(l *Line, open map[callKey]int) error {
	switch l.Event {
	case "gate":
		a.Edges = append(a.Edges, GateTransition{
			Node: l.Node, Incarnation: l.Incarnation, Opening: l.Opening, Kind: l.Edge, NoticedAt: l.NoticedAt,
			Deadline: l.Deadline, Reason: l.Reason,
		})
		return nil
	case "barrier", "attempt", "waiting", "outcome":
	default:
		return fmt.Errorf("event %q is not known", l.Event)
	}
	epoch, err := ParseEpoch(l.Epoch)
	if err != nil {
		return err
	}
	if l.Event == "barrier" {
		a.Steps = append(a.Steps, Step{
			Node: l.Node, Incarnation: l.Incarnation, Dispatcher: l.Dispatcher, Epoch: epoch, Changefeed: l.Changefeed,
			Run: l.Run, Key: l.Key, Kind: l.Step, Permission: l.Permission, Recorded: l.Recorded, At: l.At,
		})
		return nil
	}
	return a.addCall(l, epoch, open)
}

// addCall adds a call, or joins its outcome to its attempt.
func (a *Agents) addCall(l *Line, epoch Epoch, open map[callKey]int) error {
	key := callKey{l.Node, l.Incarnation, l.Dispatcher, l.Epoch, l.Claim, l.Call, l.Begun}
	arrived, err := arrivedAt(l.Resume)
	if err != nil {
		return err
	}
	call := Call{
		Node: l.Node, Incarnation: l.Incarnation, Opening: l.Opening, Kind: l.Call, Dispatcher: l.Dispatcher, Epoch: epoch,
		Claim: l.Claim, Sink: l.Sink, Table: l.Table, Span: Span{l.From, l.To}, Begun: l.Begun, Allowed: l.Allowed,
		Returned: l.Returned, Outcome: l.Outcome, Error: l.Error, Arrived: arrived,
	}
	if l.Event == "attempt" {
		open[key] = len(a.Calls)
		a.Calls = append(a.Calls, call)
		return nil
	}
	at, known := open[key]
	if !known {
		return fmt.Errorf("an outcome of %s has no attempt", l.Call)
	}
	if l.Event == "waiting" {
		a.Calls[at].Waited = l.At
		return nil
	}
	delete(open, key)
	a.Calls[at] = call
	return nil
}

// arrivedAt parses TS or TS/STAGE and returns the last ts whose rows precede that position.
func arrivedAt(position string) (uint64, error) {
	if position == "" { // barrier calls have no position
		return 0, nil
	}
	text, stage, _ := strings.Cut(position, "/")
	ts, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("position %q: %w", position, err)
	}
	if stage == "none" && ts > 0 {
		return ts - 1, nil
	}
	return ts, nil
}
