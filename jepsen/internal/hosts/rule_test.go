package hosts

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRulesCombine(t *testing.T) {
	d, now := direction{"a", "b"}, time.Unix(100, 0)
	never := func() float64 { return 0.999 }
	for name, c := range map[string]struct {
		rules []Rule
		at    time.Duration
		want  effect
	}{
		"delivered without rules":       {},
		"delays add up":                 {rules: []Rule{{Delay: 20}, {Delay: 5}}, want: effect{after: 25}},
		"one partition is enough":       {rules: []Rule{{Delay: 20}, {Cut: true}}, want: effect{after: 20, lost: true}},
		"flapping drops at first":       {rules: []Rule{{Flap: time.Second}}, want: effect{lost: true}},
		"flapping delivers later":       {rules: []Rule{{Flap: time.Second}}, at: 1500 * time.Millisecond},
		"a bandwidth limit delays":      {rules: []Rule{{Rate: 1000}}, want: effect{after: 100 * time.Millisecond}},
		"a packet survives random loss": {rules: []Rule{{Loss: 0.5}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := effect{}
			for _, r := range c.rules {
				active := &rule{Rule: r, since: now, busy: map[direction]time.Time{}}
				active.apply(&f, d, 100, now.Add(c.at), never)
			}
			require.Equal(t, c.want, f)
		})
	}
}

func TestControlTrafficIsNeverPartitioned(t *testing.T) {
	r := &rule{Cut: true}
	require.True(t, r.covers(direction{"a", "b"}, &packet{}))
	require.False(t, r.covers(direction{Control, "b"}, &packet{}))
	require.False(t, r.covers(direction{"b", Control}, &packet{}))
}

func TestPacketPortsAndPayloadAreParsed(t *testing.T) {
	raw := make([]byte, 20+20+7)
	raw[0], raw[9] = 0x45, 6
	copy(raw[12:], []byte{127, 77, 0, 1, 127, 77, 0, 2})
	raw[20], raw[21], raw[22], raw[23], raw[32] = 0x10, 0, 0x1c, 0x85, 0x50
	p, ok := read(raw)
	require.True(t, ok)
	require.Equal(t, packet{netip.MustParseAddr("127.77.0.1"), netip.MustParseAddr("127.77.0.2"), 4096, 7301, 7}, p)
	_, ok = read([]byte{0x60})
	require.False(t, ok)
}
