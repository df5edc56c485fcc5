package show

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
)

// Owner is a key range and the node that owns it.
type Owner struct {
	Dispatcher uint64 `json:"dispatcher"`
	Changefeed string `json:"changefeed"`
	Table      string `json:"table"`
	Keys       string `json:"keys"`
	Phase      string `json:"phase"`
	Node       string `json:"node"`
	Operator   string `json:"operator"`
	// Shard is omitted for a changefeed. If it is set, Changefeed is a group and Table is one of its shards.
	Shard bool `json:"shard,omitempty"`
}

// Owners yields the rows of a page of columns.
func Owners(page *weirv1.ListOwnershipResponse) iter.Seq[Owner] {
	return func(yield func(Owner) bool) {
		i := 0
		for _, t := range page.GetTables() {
			name := cmp.Or(textIf(t.GetTrigger(), TriggerTable), Table(t.GetSchema(), t.GetName()))
			for end := i + int(t.GetRows()); i < end; i++ {
				row := Owner{
					Dispatcher: page.GetIds()[i], Changefeed: t.GetChangefeed(), Table: name, Phase: Phase(weirv1.Phase(page.GetPhases()[i])),
					Keys:     textIf(!t.GetShard(), "["+cmp.Or(page.GetStartTexts()[i], "-inf")+", "+cmp.Or(page.GetEndTexts()[i], "+inf")+")"),
					Operator: Token(page.GetOperators()[i]), Shard: t.GetShard(),
				}
				if owner := page.GetOwners()[i]; owner != 0 {
					row.Node = page.GetNodes()[owner-1].GetName()
				}
				if !yield(row) {
					return
				}
			}
		}
	}
}

// Concern is a problem and its next step.
type Concern struct {
	Severity string `json:"severity"`
	Reason   string `json:"reason"`
	Subject  string `json:"subject"`
	Detail   string `json:"detail"`
	Summary  string `json:"summary"`
	Cause    string `json:"cause"`
	// Since is in RFC 3339 format, or empty if it is unknown.
	Since      string `json:"since"`
	Index      uint64 `json:"index"`
	NextStep   string `json:"next_step"`
	Command    string `json:"command"`
	Statement  string `json:"statement"`
	Server     string `json:"server"`
	Node       string `json:"node"`
	Changefeed string `json:"changefeed"`
	Table      string `json:"table"`
	Dispatcher uint64 `json:"dispatcher"`
	Operator   string `json:"operator"`
	Barrier    string `json:"barrier"`
	Group      string `json:"group,omitempty"`
}

// ConcernRow converts an API concern.
func ConcernRow(c *weirv1.Concern) Concern {
	return Concern{
		Summary: c.GetSummary(), Cause: c.GetCause(),
		Severity: Word(c.GetSeverity().String(), "SEVERITY_"), Reason: c.GetReason(), Subject: c.GetSubject(), Detail: c.GetDetail(),
		Since: timestamp(c.GetSinceUnixMs()), Index: c.GetIndex(),
		NextStep: c.GetNextStep(), Command: c.GetCommand(), Statement: c.GetStatement(), Server: c.GetServer(), Node: c.GetNode(),
		Changefeed: c.GetChangefeed(), Table: refName(c.GetTable()), Dispatcher: c.GetDispatcher(),
		Operator: Token(c.GetOperator()), Barrier: textIf(c.GetBarrier() != nil, Position(c.GetBarrier())), Group: c.GetGroup(),
	}
}

// NeedsAction reports whether the concern is more than a warning.
func (c *Concern) NeedsAction() bool { return c.Severity == "action_required" }

// groupManual is the page that has an entry for each concern of a group.
const groupManual = "https://github.com/weir-project/weir/blob/main/docs/shards/troubleshooting.md#"

// Lines describes the concern: a heading, and indented details. A statement or command stays on one line, to be copied.
func (c *Concern) Lines() []string {
	severity := "Warning: "
	if c.NeedsAction() {
		severity = "Action required: "
	}
	lines := slices.Concat(
		Paragraph(severity, c.Summary+" ["+c.Reason+"]"),
		Paragraph("  Cause:     ", OneLine(c.Cause)), Paragraph("  Since:     ", c.Since), Paragraph("  Next step: ", c.NextStep))
	if c.Statement != "" {
		lines = append(lines, "  Statement: "+c.Statement)
	}
	if c.Command != "" {
		lines = append(lines, "  Command:   "+c.Command)
	}
	if c.Group != "" {
		lines = append(lines, "  Manual:    "+groupManual+strings.ToLower(c.Reason))
	}
	return lines
}

// ConcernLines describes concerns, with an empty line between two.
func ConcernLines(concerns []Concern) (lines []string) {
	for i := range concerns {
		if i > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, concerns[i].Lines()...)
	}
	return lines
}
