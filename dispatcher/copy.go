package dispatcher

import (
	"cmp"
	"time"

	"github.com/hashicorp/go-hclog"
)

// startCopy records and logs the start of the span's initial copy, unless it is in progress.
func (w *worker) startCopy() {
	if w.activity.startCopy(w.node.elapsed()) {
		w.logCopy("copy started")
	}
}

// finishCopy ends the copy, if one is in progress. Call it once the sink has a transaction that follows the copy.
func (w *worker) finishCopy() {
	now := w.node.elapsed()
	if took, copying := w.activity.copyTime(now); copying {
		w.activity.finishCopy(now)
		w.logCopy("copy finished", "rows", w.copied, "duration", took.Round(time.Millisecond))
		w.copied = 0
		w.updateStatus(func(s *WorkerStatus) { s.CopiedRows, s.CopyTotal = 0, 0 })
	}
}

// logInterruptedCopy logs a copy that ends with its placement.
func (w *worker) logInterruptedCopy(end *exitStatus) {
	if took, copying := w.activity.copyTime(w.node.elapsed()); copying {
		next := "restarts from the first row"
		if w.tracker != nil {
			next = "resumes after the last row written"
		}
		w.logCopy("copy interrupted; it moves with the dispatcher and "+next,
			"rows", w.copied, "duration", took.Round(time.Millisecond), "reason", cmp.Or(end.reason, "stopped"))
	}
}

func (w *worker) logCopy(message string, fields ...any) {
	work := w.work
	w.log.With("changefeed", hclog.Quote(work.Changefeed), "table", hclog.Quote(w.table().table.String())).Info(message, fields...)
}
