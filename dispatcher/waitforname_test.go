package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// nameHeldError is the NODE_LIVE of a holder with a lease of 30 s.
type nameHeldError struct{}

func (nameHeldError) Error() string { return codeNodeLive }
func (nameHeldError) Unwrap() error { return codeError(codeNodeLive) }

func (nameHeldError) Number(fact string) uint64 { return map[string]uint64{"lease_ms": 30_000}[fact] }

func TestTheWaitForANameCoversItsHoldersLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := newLeader(t), time.Now()
		l.reject = func(int) error {
			if time.Since(began) < 31*time.Second {
				return nameHeldError{}
			}
			return nil
		}
		r := newRig(t, newWorld(), func(c *Config) { c.Dialer, c.WaitForName = l, 5*time.Second })
		r.leader = l
		pass(33 * time.Second)
		require.NotZero(t, r.node.Status().Incarnation)
		require.NoError(t, r.stop())
	})
}

// silentHolderError is the NODE_LIVE of a holder that the leader does not hear.
type silentHolderError struct{ nameHeldError }

func (silentHolderError) Number(fact string) uint64 {
	return map[string]uint64{"holder_silent": 1}[fact]
}

func TestNodeGivesUpANameOnlyWhileItsHolderIsHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := newLeader(t), time.Now()
		l.reject = func(int) error {
			if time.Since(began) < 5*time.Minute {
				return silentHolderError{}
			}
			return nameHeldError{}
		}
		r := newRig(t, newWorld(), func(c *Config) { c.Dialer, c.WaitForName = l, 5*time.Second })
		require.ErrorContains(t, <-r.result, codeNodeLive)
		require.InDelta(t, 301, time.Since(began).Seconds(), 1)
	})
}
