package dialer

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// site is a name server and a network in which every connection succeeds, except to 10.0.0.9, which drops packets.
type site struct {
	mu        sync.Mutex
	delay     time.Duration
	addresses []string // none: the name does not exist
	lookups   int
}

var errNoSuchHost = errors.New("no such host")

func (s *site) set(delay time.Duration, addresses ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay, s.addresses = delay, addresses
}

func (s *site) lookup(ctx context.Context, _ string) ([]string, error) {
	s.mu.Lock()
	delay, addresses := s.delay, s.addresses
	s.lookups++
	s.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if len(addresses) == 0 {
		return nil, errNoSuchHost
	}
	return addresses, nil
}

type fakeConn struct {
	net.Conn

	address string
}

func connect(ctx context.Context, _, address string) (net.Conn, error) {
	if address == "10.0.0.9:1" {
		<-ctx.Done()
	}
	return fakeConn{address: address}, ctx.Err()
}

// withSite runs test under fake time. Its dial function has a deadline of 1 s, and returns the address that was connected.
func withSite(t *testing.T, test func(t *testing.T, s *site, d *Dialer, dial func() (string, error))) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s, d := &site{}, New()
		defer d.Close()
		d.lookup, d.connect = s.lookup, connect
		test(t, s, d, func() (string, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			conn, err := d.Dial(ctx, "s1.test:1")
			connected, _ := conn.(fakeConn)
			return connected.address, err
		})
	})
}

func TestALookupOutlivesTheDialDeadline(t *testing.T) {
	withSite(t, func(t *testing.T, s *site, _ *Dialer, dial func() (string, error)) {
		s.set(4500*time.Millisecond, "10.0.0.1")
		for range 4 {
			_, err := dial()
			require.ErrorContains(t, err, "the DNS lookup of s1.test has not finished")
		}
		address, err := dial()
		require.NoError(t, err)
		require.Equal(t, "10.0.0.1:1", address)
		require.Equal(t, 1, s.lookups)
	})
}

func TestTheLastGoodAddressIsUsedUntilALookupSucceeds(t *testing.T) {
	withSite(t, func(t *testing.T, s *site, d *Dialer, dial func() (string, error)) {
		s.set(0, "10.0.0.1")
		d.Prefetch("s1.test:1")
		for _, step := range []struct {
			name      string
			delay     time.Duration
			addresses []string
			want      string
		}{
			{"the name is gone", 0, nil, "10.0.0.1:1"},
			{"the name server is silent", time.Hour, nil, "10.0.0.1:1"},
			{"the host has moved", time.Millisecond, []string{"10.0.0.2"}, "10.0.0.2:1"},
			{"it has moved again, and lookups are slow", 5 * time.Second, []string{"10.0.0.3"}, "10.0.0.2:1"},
			{"the slow lookup has finished", 5 * time.Second, []string{"10.0.0.3"}, "10.0.0.3:1"},
		} {
			time.Sleep(2 * lookupTimeout)
			s.set(step.delay, step.addresses...)
			began := time.Now()
			address, err := dial()
			require.NoError(t, err, step.name)
			require.Equal(t, step.want, address, step.name)
			require.LessOrEqual(t, time.Since(began), headStart, step.name)
		}
	})
}

func TestAFailedLookupIsReportedAndNotRepeatedAtOnce(t *testing.T) {
	withSite(t, func(t *testing.T, s *site, _ *Dialer, dial func() (string, error)) {
		for range 10 {
			_, err := dial()
			require.ErrorIs(t, err, errNoSuchHost)
		}
		require.Equal(t, 1, s.lookups)
	})
}

func TestAnAddressThatDropsPacketsDoesNotHideTheOthers(t *testing.T) {
	withSite(t, func(t *testing.T, s *site, _ *Dialer, dial func() (string, error)) {
		s.set(0, "10.0.0.9", "10.0.0.1", "10.0.0.2")
		began := time.Now()
		address, err := dial()
		require.NoError(t, err)
		require.Equal(t, "10.0.0.1:1", address)
		require.Equal(t, stagger, time.Since(began))
	})
}
