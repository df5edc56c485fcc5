package sqlite

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
)

// Calls for one file are served in FIFO order, and a cancelled call delays no other. Otherwise the slowest move of a drain
// takes many times longer than the rest.
func TestClaimsAreServedInTheirOrder(t *testing.T) {
	path := dbPath(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSink(t, Config{})
		var writers []dispatcher.SpanWriter
		for i := range 30 {
			writers = append(writers, at(path).Open(t, s, sinktest.Target{Table: fmt.Sprintf("t%d", i)}))
		}
		hurried, giveUp := context.WithCancel(t.Context())
		free := make(chan struct{})
		var served, want []int // served is guarded by the file's lock
		for i, w := range writers {
			ctx, wanted := t.Context(), error(nil)
			if i%3 == 1 {
				ctx, wanted = hurried, context.Canceled
			} else {
				want = append(want, i, i) // the lease is checked twice
			}
			go func() {
				_, err := w.Claim(ctx, dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, func() error {
					<-free
					served = append(served, i)
					return nil
				})
				assert.ErrorIs(t, err, wanted)
			}()
			synctest.Wait() // the claim is now blocked
		}
		giveUp()
		synctest.Wait()
		close(free)
		synctest.Wait()
		require.Equal(t, want, served)
	})
}
