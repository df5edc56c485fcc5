package dispatcher

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSplitKeyDividesRecentWrites(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	number := func(n int) string { return fmt.Sprintf("%05d", n) }
	var (
		finder splitFinder // shared, so each load must displace the previous one
		now    time.Duration
	)
	for _, load := range []struct {
		name      string
		key       func(i int) string
		low, high string // empty: no key
	}{
		{"uniform", func(int) string { return number(random.IntN(1000)) }, "00250", "00750"},
		{"ascending", number, "", ""},
		{"hot range", func(int) string { return number(9000 + random.IntN(100)) }, "09025", "09075"},
		{"descending", func(i int) string { return number(9999 - i) }, "", ""},
		{"hot row", func(i int) string { return number(500 + i%10/9*(random.IntN(1000)-500)) }, "", ""},
		{"long keys", func(int) string { return number(random.IntN(1000)) + strings.Repeat("x", maxSplitKey) }, "", ""},
	} {
		for i := range 1600 {
			now += 10 * time.Millisecond
			finder.observe(now, []Change{{Key: load.key(i)}})
		}
		require.GreaterOrEqual(t, finder.key(), load.low, load.name)
		require.LessOrEqual(t, finder.key(), load.high, load.name)
	}
}

type checkedWriter struct {
	ReplicaWriter
	canSplit bool
}

func (c *checkedWriter) CanSplit() bool { return c.canSplit }

func TestNoSplitKeyIsOfferedIfTheSinkCannotSplit(t *testing.T) {
	writer := &checkedWriter{canSplit: true}
	random := rand.New(rand.NewPCG(1, 1))
	var finder splitFinder
	var now time.Duration
	write := func() {
		for range 1600 {
			now += 10 * time.Millisecond
			finder.observeWrite(writer, now, []Change{{Key: fmt.Sprintf("%05d", random.IntN(1000))}})
		}
	}
	write()
	require.NotEmpty(t, finder.key())
	writer.canSplit = false // the key's type has changed
	write()
	require.Empty(t, finder.key())
}
