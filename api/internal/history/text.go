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
	for _, name := range []*string{&e.Reason, &e.By, &e.Changefeed, &e.Group, &e.Table, &e.Node, &e.Server} {
		*name = clip.Text(*name, maxName)
	}
}

// mayQuoteWorker reports whether an event is about a problem of a group. The event of a shard that no longer exists names only its worker.
func mayQuoteWorker(e *event) bool {
	return e.GetReason() != "" && (e.GetGroup() != "" || fsm.NodeName(e.GetNode()).IsWorker())
}

// RemoveWorkerText prepares an event for a caller who may not see the text of its group's workers. Nothing marks that text in the
// events of earlier releases, so the whole cause goes, and the next step that they have parsed from a failure.
func RemoveWorkerText(e *event) {
	if !mayQuoteWorker(e) {
		return
	}
	e.Cause = ""
	if e.GetKind() == kindFailure {
		e.NextStep = ""
	}
	if !errorcodes.Known(e.GetReason()) {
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
