package sinktest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// BlockedWrite returns the text with which a write fails while another session has locked row 1 of the writer's table.
func (f *Tracked) BlockedWrite(w dispatcher.SpanWriter) string {
	f.t.Helper()
	err := f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{Put(1, "b"), Put(2, "b")}})
	require.ErrorIs(f.t, err, dispatcher.ErrSinkLocked)
	var explained dispatcher.ExplainedError
	require.ErrorAs(f.t, err, &explained)
	reason, text := explained.Explain()
	require.Equal(f.t, replica.ReasonBusy, reason)
	return text
}

// BlockedSchemaChange drops table t while another session is using it. It passes the reported text to unlock, which must end
// that session.
func BlockedSchemaChange(t *testing.T, f *Tracked, unlock func(text string)) {
	t.Helper()
	ddl, result := f.barrier(Step("t", "", "")), make(chan error, 1)
	go func() {
		_, err := f.trigger.WriteDDL(t.Context(), ddl, Always)
		result <- err
	}()
	reporter, ok := f.trigger.(dispatcher.HoldReporter)
	require.True(t, ok)
	require.Eventually(t, func() bool {
		reason, _, _ := reporter.ExplainHold()
		return reason == replica.ReasonBusy
	}, 10*time.Second, 10*time.Millisecond)
	_, parts, _ := reporter.ExplainHold()
	unlock(parts.Line())
	require.NoError(t, <-result)
	reason, _, _ := reporter.ExplainHold()
	require.Empty(t, reason)
}
