//go:build full

package shardsql_test

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

// relayed returns another address of the database, at which reach precedes every request. That pauses any driver, also between the
// round trips of one call. To the database, a pause after a request is the same as one before the next.
func (r *rig) relayed(reach func(where string)) database.Database {
	at := r.at
	at.Port = process.Relay(r.t, at.Address(), func(request []byte) {
		// No client waits for a response to its goodbye or its cancellation, which could therefore count as a request of the next transaction.
		const postgresGoodbye, mysqlGoodbye, cancellation = "X\x00\x00\x00\x04", "\x01\x00\x00\x00\x01", "\x00\x00\x00\x10\x04\xd2\x16\x2e"
		if text := string(request); text != postgresGoodbye && text != mysqlGoodbye && !strings.HasPrefix(text, cancellation) {
			reach(fmt.Sprintf("before %.100q", text))
		}
	})
	return at
}
