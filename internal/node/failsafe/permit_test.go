package failsafe

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
)

const lease = 10 * time.Second

func at(d time.Duration) clock.Reading { return clock.Reading{}.Add(d) }

func TestAPermitThatHasRunOutIsNotRevived(t *testing.T) {
	p := &Permit{Lease: lease, Limit: time.Hour}
	require.Negative(t, p.Left(at(0), -time.Second), "nothing is permitted before the claim")
	p.Claimed(at(0), at(0))
	p.Confirmed(at(lease-time.Second), at(lease), -time.Second)
	require.Zero(t, p.Left(at(lease), -time.Second))
}

func TestAClaimIsWatchedUntilItHasOutlastedTheLongestLease(t *testing.T) {
	p := &Permit{Lease: lease, Limit: time.Hour}
	p.Claimed(at(0), at(time.Second))
	p.Confirmed(at(fence.MaxWait()), at(time.Minute), lease)
	require.Zero(t, p.Due(lease), "the time counts from the end of the claim to the beginning of a confirmation")
	p.Confirmed(at(fence.MaxWait()+time.Second), at(time.Minute), lease)
	require.Equal(t, lease/2, p.Due(lease))
}

func TestASlowConfirmationCountsFromWhenItWasSent(t *testing.T) {
	p := &Permit{Lease: lease, Limit: time.Hour}
	p.Claimed(at(0), at(0))
	p.Confirmed(at(time.Second), at(5*time.Second), 0)
	require.Equal(t, 6*time.Second, p.Left(at(5*time.Second), 0))
	require.False(t, p.Recent(at(5*time.Second)))
}
