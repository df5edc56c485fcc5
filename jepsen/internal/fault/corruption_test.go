package fault

import (
	"math/bits"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBitsAreFlippedInData(t *testing.T) {
	original := slices.Concat(make([]byte, 4096), []byte("an entry of the log"), make([]byte, 4096))
	for seed := range uint64(20) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "raft.db"), original, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "lock"), nil, 0o600))
		detail, err := flipBits(dir, rand.New(rand.NewPCG(seed, 0)))
		require.NoError(t, err)
		require.Contains(t, detail, "flipped in raft.db")
		damaged, err := os.ReadFile(filepath.Join(dir, "raft.db"))
		require.NoError(t, err)
		flipped := 0
		for i, b := range original {
			flipped += bits.OnesCount8(b ^ damaged[i])
			require.True(t, b != 0 || damaged[i] == 0, "unused byte %d has changed", i)
		}
		require.True(t, flipped >= 1 && flipped <= maxFlips, "%d bits are flipped", flipped)
	}
}
