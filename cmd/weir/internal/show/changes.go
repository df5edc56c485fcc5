package show

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// Change is the effect of a log entry on one object. The field that Kind names is set.
type Change struct {
	Index        uint64        `json:"index"`
	Type         string        `json:"type"`
	Kind         string        `json:"kind"`
	Member       *MemberRecord `json:"member,omitempty"`
	Node         *Node         `json:"node,omitempty"`
	Changefeed   *Changefeed   `json:"changefeed,omitempty"`
	Dispatcher   *Dispatcher   `json:"dispatcher,omitempty"`
	Operator     *Operator     `json:"operator,omitempty"`
	Barrier      *Barrier      `json:"barrier,omitempty"`
	Group        *Group        `json:"group,omitempty"`
	PreviousNode string        `json:"previous_node,omitempty"`
}

// MemberRecord is a server as the replicated state records it.
type MemberRecord struct {
	ID           string `json:"id"`
	Address      string `json:"address"`
	RaftAddress  string `json:"raft_address"`
	HighestLevel uint32 `json:"highest_level"`
	Leader       bool   `json:"leader"`
	Leaving      bool   `json:"leaving"`
}

// ChangeRow converts an API change.
func ChangeRow(c *weirv1.Change) Change {
	row := Change{Index: c.GetIndex(), Type: Word(c.GetType().String(), "CHANGE_TYPE_"), PreviousNode: c.GetPreviousNode()}
	switch o := c.GetObject().(type) {
	case *weirv1.Change_Member:
		m := o.Member
		row.Kind, row.Member = "member", &MemberRecord{
			ID: m.GetId(), Address: m.GetAddress(), RaftAddress: m.GetRaftAddress(), HighestLevel: m.GetHighestLevel(),
			Leader: m.GetLeader(), Leaving: m.GetLeaving(),
		}
	case *weirv1.Change_Node:
		row.Kind, row.Node = "node", new(NodeRow(o.Node))
	case *weirv1.Change_Changefeed:
		row.Kind, row.Changefeed = "changefeed", new(ChangefeedRow(o.Changefeed, false))
	case *weirv1.Change_Dispatcher:
		row.Kind, row.Dispatcher = "dispatcher", new(DispatcherRow(o.Dispatcher))
	case *weirv1.Change_Operator:
		row.Kind, row.Operator = "operator", new(OperatorRow(o.Operator))
	case *weirv1.Change_Group:
		row.Kind, row.Group = "group", new(GroupRow(o.Group))
	case *weirv1.Change_Barrier:
		row.Kind, row.Barrier = "barrier", new(BarrierRow(o.Barrier))
	}
	return row
}

// Summary describes the change in one line, without its index.
func (c *Change) Summary() string {
	kind := c.Kind
	var name string
	var facts []string
	switch {
	case c.Member != nil:
		m := c.Member
		name, facts = m.ID, []string{m.Address, textIf(m.Leader, "leader"), textIf(m.Leaving, "leaving")}
	case c.Node != nil && c.Node.Group != "":
		kind, name, facts = "worker", c.Node.Name, []string{c.Node.Status, textIf(c.Node.Drain != nil, "draining")}
	case c.Node != nil:
		n := c.Node
		name, facts = n.Name, []string{n.Status, labeled("incarnation", n.Incarnation), textIf(n.Drain != nil, "draining")}
	case c.Changefeed != nil:
		f := c.Changefeed
		name, facts = f.Name, []string{f.Status, f.Reason, labeled("watermark", f.Watermark)}
	case c.Dispatcher != nil && c.Dispatcher.Shard:
		d := c.Dispatcher
		token, _ := fsm.ParseToken(d.Epoch) // 0 while the shard has no owner
		kind, name, facts = "shard", d.Subject(), []string{
			d.Phase, labeled("on", d.Node), textIf(c.PreviousNode != d.Node, labeled("was on", c.PreviousNode)), labeled("token", FencingToken(token)),
		}
	case c.Dispatcher != nil:
		d := c.Dispatcher
		name, facts = fmt.Sprintf("%d (%s)", d.ID, d.Subject()), []string{
			d.Phase, labeled("on", d.Node), textIf(c.PreviousNode != d.Node, labeled("was on", c.PreviousNode)), labeled("epoch", d.Epoch),
			textIf(d.Waits, "at a barrier"),
		}
	case c.Operator != nil:
		o := c.Operator
		name, facts = o.ID, []string{
			o.Kind + " of " + o.Target(), labeled("to", o.To), labeled("by", o.By), o.Result, o.Reason,
			textIf(o.StuckAt != 0, "stuck"),
		}
	case c.Group != nil:
		name, facts = c.Group.Name, []string{c.Group.Status}
	case c.Barrier != nil:
		b := c.Barrier
		name, facts = b.Changefeed+" "+b.At, []string{b.Status, b.Result, textIf(b.StuckAt != 0, "stuck")}
	}
	facts = slices.DeleteFunc(facts, func(fact string) bool { return fact == "" })
	return fmt.Sprintf("%s %s %s: %s", c.Type, kind, name, strings.Join(facts, ", "))
}

func textIf(condition bool, text string) string {
	if !condition {
		return ""
	}
	return text
}

func labeled(label, value string) string { return textIf(value != "", label+" "+value) }

// LogEntry is a log entry with its effects. The lists may be truncated; the counts are complete.
type LogEntry struct {
	Index        uint64       `json:"index"`
	Term         uint64       `json:"term"`
	TimeMS       uint64       `json:"time_ms"`
	Commands     []LogCommand `json:"commands"`
	CommandCount uint32       `json:"command_count"`
	Changes      []Change     `json:"changes"`
	ChangeCount  uint32       `json:"change_count"`
}

// LogCommand is a command and its verdict.
type LogCommand struct {
	Kind      string   `json:"kind"`
	Fields    []string `json:"fields"`
	By        string   `json:"by"`
	RequestID string   `json:"request_id"`
	WallMS    int64    `json:"wall_ms"`
	Verdict   Verdict  `json:"verdict"`
}

// LogEntryRow converts an API log entry. fact formats the facts of verdicts.
func LogEntryRow(e *weirv1.LogEntry, fact func(name, value string) string) LogEntry {
	row := LogEntry{
		Index: e.GetIndex(), Term: e.GetTerm(), TimeMS: e.GetTimeMs(), CommandCount: e.GetCommandCount(), ChangeCount: e.GetChangeCount(),
		Changes: []Change{},
	}
	for _, c := range e.GetCommands() {
		row.Commands = append(row.Commands, LogCommand{
			Kind: c.GetKind(), Fields: append([]string{}, c.GetFields()...), By: c.GetBy(), RequestID: c.GetRequestId(), WallMS: c.GetWallMs(),
			Verdict: VerdictRow(c.GetVerdict(), fact),
		})
	}
	for _, c := range e.GetChanges() {
		row.Changes = append(row.Changes, ChangeRow(c))
	}
	return row
}

// Lines describes the entry: a line per command, then an indented line per change.
func (e *LogEntry) Lines() (lines []string) {
	for i := range e.Commands {
		c := &e.Commands[i]
		words := slices.Concat([]string{c.Kind}, c.Fields, []string{labeled("by", c.By)})
		lines = append(lines, fmt.Sprintf("%d  %s: %s", e.Index, strings.TrimSpace(strings.Join(words, " ")), c.Verdict.Reason))
	}
	if more := int(e.CommandCount) - len(e.Commands); more > 0 {
		lines = append(lines, fmt.Sprintf("%d  and %d more commands", e.Index, more))
	}
	for i := range e.Changes {
		lines = append(lines, "    "+e.Changes[i].Summary())
	}
	if more := int(e.ChangeCount) - len(e.Changes); more > 0 {
		lines = append(lines, fmt.Sprintf("    and %d more changes", more))
	}
	return lines
}
