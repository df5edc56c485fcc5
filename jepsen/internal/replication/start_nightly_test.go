//go:build nightly

package replication

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The test opens the gap itself. The trigger dispatcher of a release 0.2.0 agent would do that at a barrier from before the
// table's start.
func TestADispatcherFindsAGapThatItWasNotToldOf(t *testing.T) {
	c, source, sink := pair(t, orders)
	writer, err := source.pool.Begin()
	require.NoError(t, err)
	f := c.create(t, source, sink, "--table", "orders")
	f.awaitEqual(t)

	// An open writer holds a copy back, so that its gap can be saved.
	_, err = writer.Exec("LOCK orders IN ROW EXCLUSIVE MODE")
	require.NoError(t, err)
	c.run(t, "table", "copy", f.name, "--table", "orders")
	sink.await(t, "SELECT count(*) FROM weir_gaps", "1")
	sink.exec(t, "CREATE TABLE weir_saved AS TABLE weir_gaps")
	require.NoError(t, writer.Rollback())
	f.awaitEqual(t)
	f.awaitWatermark(t)

	sink.exec(t, "DELETE FROM orders; INSERT INTO weir_gaps TABLE weir_saved")
	f.awaitEqual(t, "orders")
}
