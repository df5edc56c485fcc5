package history

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/clip"
	"github.com/weir-project/weir/internal/base/errorcodes"
	"github.com/weir-project/weir/internal/base/redact"
)

// Size limits of an event's fields, in bytes.
const (
	maxText = 1024
	maxName = 300
)

// clean makes text fit for storage. The statements of schema changes, and the errors that earlier releases have logged, can hold anything.
func clean(text string) string { return redact.Truncated(text, maxText) }

func cleanEvent(e *event) {
	for _, text := range []*string{&e.Summary, &e.Cause, &e.NextStep} {
		*text = clean(*text)
	}
	for _, name := range []*string{&e.Reason, &e.By, &e.Changefeed, &e.Group, &e.Table, &e.Node, &e.FormerNode, &e.Server} {
		*name = clip.Text(*name, maxName)
	}
}

// mayQuoteNode reports whether an event is about a problem of a group or a changefeed. The failure of a dispatcher that no longer exists
// names only its node.
func mayQuoteNode(e *event) bool {
	return e.GetReason() != "" && (isOfGroup(e) || e.GetChangefeed() != "" || e.GetKind() == kindFailure)
}

func isOfGroup(e *event) bool { return e.GetGroup() != "" || fsm.NodeName(e.GetNode()).IsWorker() }

// RemoveNodeText prepares an event for a caller who may not see the text of its workers or agents. Nothing marks that text in a stored
// event, so the whole cause goes, and a next step that may be the node's.
func RemoveNodeText(e *event) {
	if !mayQuoteNode(e) {
		return
	}
	e.Cause = ""
	if e.GetKind() == kindFailure || !isOfGroup(e) {
		e.NextStep = ""
	}
	if isOfGroup(e) && !errorcodes.Known(e.GetReason()) {
		e.Reason = fsm.EndedByHandler
	}
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func duration(ms int64) string {
	d := time.Duration(max(ms, 0)) * time.Millisecond
	switch {
	case d < time.Second:
		return d.String()
	case d < 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	default:
		return d.Round(time.Second).String()
	}
}

func tableName(t *weirv1.TableRef) string {
	if t == nil {
		return ""
	}
	return fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}.String()
}
