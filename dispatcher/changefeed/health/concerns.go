package health

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/shellword"
)

// patienceMS is how long a problem that can end by itself may last before it needs a person.
const patienceMS = 60_000

// report records a finding that has a concern of its own.
func (e *evaluation) report(f finding, c concern.Concern) {
	e.add(f)
	c.Reason = cmp.Or(c.Reason, f.reason)
	c.SinceMS = f.sinceMS
	e.list(c)
}

// list adds a concern, which by default is about the whole changefeed.
func (e *evaluation) list(c concern.Concern) {
	if c.Subject == "" {
		c.Subject = "changefeed " + e.feed.Name
	}
	// The state machine truncates text at a byte count, and protobuf and Prometheus reject a split character.
	for _, text := range []*string{&c.Reason, &c.Summary, &c.Cause, &c.NextStep, &c.Command, &c.Statement} {
		*text = strings.ToValidUTF8(*text, "")
	}
	e.concerns = append(e.concerns, c)
}

// summary returns a sentence about the changefeed.
func (e *evaluation) summary(predicate string) string {
	return "Changefeed " + e.feed.Name + " " + predicate + "."
}

// command returns a command whose argument is the changefeed.
func (e *evaluation) command(words string) string {
	return "weir " + words + " " + shellword.Quote(e.feed.Name)
}

// tableConcern begins a concern about one table. words is the command that deals with it.
func (e *evaluation) tableConcern(table fsm.Table, predicate, words string) concern.Concern {
	name := refOf(table)
	return concern.Concern{
		Summary: fmt.Sprintf("Table %s of changefeed %s %s.", name, e.feed.Name, predicate),
		Subject: fmt.Sprintf("table %s of changefeed %s", name, e.feed.Name), Table: name, NeedsAction: true,
		Command: e.command(words) + " --table " + shellword.Quote(name.String()),
	}
}

func refOf(table fsm.Table) fsm.TableRef { return fsm.TableRef{Schema: table.Schema, Name: table.Name} }

// finishConcerns adds the concerns that depend on the result, and returns them all.
func (e *evaluation) finishConcerns(h *Health) []concern.Concern {
	stalled := e.listStall(h.SinceMS)
	if h.episode.sinceMS != 0 && !stalled && h.State != Stopped { // a stall explains the lag
		e.listLag(h.episode)
	}
	return e.concerns
}
