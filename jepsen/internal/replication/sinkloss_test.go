//go:build full

package replication

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// awaitReported waits until health is not ok for a reason, and returns the explanation.
func (f *feed) awaitReported(t *testing.T, reason string) (text string) {
	t.Helper()
	eventually(t, waitLimit, func() error {
		text = f.run(t, "changefeed", "get", f.name)
		if s := f.status(t); s.Health == "ok" || !strings.Contains(text, reason) {
			return fmt.Errorf("the changefeed does not report %s:\n%s", reason, text)
		}
		return nil
	})
	return text
}

// TestSinkFailover promotes a standby of the sink that lacks the last commits.
func TestSinkFailover(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source := c.install(t, newDB(t, postgres15))
	sink, primary := crashableServer(t, postgres15)
	source.exec(t, orders)
	f := c.create(t, source, sink, "--table", "orders")
	f.awaitEqual(t, "orders")
	f.awaitWatermark(t)
	standby := takeStandby(t, primary, sink.at.User)
	source.exec(t, "DELETE FROM orders WHERE id % 2 = 0")
	f.awaitWatermark(t)
	require.NoError(t, primary.Stop())
	source.exec(t, "SELECT pg_logical_emit_message(true, 'test', '')") // an idle source would release its WAL
	standby.promote(t, sink)
	f.awaitEqual(t, "orders")
	f.await(t, func(s status) error {
		if s.Health != "ok" {
			return fmt.Errorf("health is %s", s.Health)
		}
		return nil
	})
}

// TestAnEmptiedSinkIsReportedAndFilledAgain follows the remedy of SINK_REPLACED and SINK_DIVERGED.
func TestAnEmptiedSinkIsReportedAndFilledAgain(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	for _, product := range sized([]product{mariadb}, allSinks) {
		t.Run(string(product), func(t *testing.T) {
			source, sink := c.install(t, newDB(t, postgres15)), newDB(t, product)
			source.exec(t, orders)
			f := c.create(t, source, sink, "--table", "orders")
			f.awaitEqual(t, "orders")
			f.awaitWatermark(t)
			sink.exec(t, "DELETE FROM orders WHERE id % 2 = 0", "DELETE FROM weir_fence")
			f.follow(t, f.awaitReported(t, "SINK_REPLACED"))
			eventually(t, waitLimit, func() error {
				_, err := c.try(t, "changefeed", "create", f.name, "--source", source.uri, "--sink", sink.uri, "--table", "orders",
					"--existing-rows", "replace")
				return err // the removal takes a moment
			})
			f.awaitEqual(t, "orders")
		})
	}
}
