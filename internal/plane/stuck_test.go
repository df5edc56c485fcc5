package plane

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/raftnode"
)

func TestServerExitsOnlyIfItsLoopStaysStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Plane{log: hclog.NewNullLogger(), timers: clock.SystemTimers{}, failed: make(chan error, 1)}
		ended := make(chan struct{})
		time.AfterFunc(stuckExitAfter-time.Second, func() { close(ended) })
		p.exitIfStillStuck(&leader.StuckError{Loop: "expiry", Ended: ended})
		require.Empty(t, p.failed)

		p.exitIfStillStuck(&leader.StuckError{Loop: "expiry"})
		var fault *raftnode.FaultError
		require.ErrorAs(t, <-p.failed, &fault)
		require.Equal(t, 76, fault.ExitCode(), "systemd restarts it")
		require.ErrorContains(t, fault, "expiry loop")
	})
}
