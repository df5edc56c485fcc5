package serve

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAlignedTickersTickTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timers := alignedTimers{origin: time.Now()}
		first := timers.NewTicker(time.Second)
		defer first.Stop()
		time.Sleep(37 * time.Millisecond)
		second := timers.NewTicker(time.Second)
		for n := range time.Duration(3) {
			require.Equal(t, (n+1)*time.Second, (<-first.C()).Sub(timers.origin))
			require.Equal(t, (n+1)*time.Second, (<-second.C()).Sub(timers.origin))
		}
		second.Reset(time.Minute)
		require.Equal(t, 63*time.Second, (<-second.C()).Sub(timers.origin))
		second.Stop()
		time.Sleep(2 * time.Minute)
		require.Empty(t, second.C())
	})
}
