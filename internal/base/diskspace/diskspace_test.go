package diskspace

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDefaultsScaleWithTheFileSystem(t *testing.T) {
	for _, tc := range []struct {
		usage                    Usage
		data, reserve, threshold int64
	}{
		{Usage{Total: 1 << 40}, 0, 64 << 20, 512 << 20},
		{Usage{Total: 1 << 40}, 1 << 30, 64 << 20, 2 << 30},
		{Usage{Total: 16 << 20}, 0, 512 << 10, 1 << 20},
		{Usage{Total: 16 << 20}, 8 << 20, 512 << 10, 4 << 20},
		{Usage{Total: 8 << 30, InMemory: true}, 0, 1 << 20, 512 << 20},
	} {
		require.Equal(t, tc.reserve, tc.usage.DefaultReserve(), "%+v", tc)
		require.Equal(t, tc.threshold, tc.usage.DefaultThreshold(tc.data), "%+v", tc)
	}
}

func TestReserveIsAllocatedAndReleased(t *testing.T) {
	dir := t.TempDir()
	err := Reserve(dir, 1<<20)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	require.NoError(t, err)
	require.GreaterOrEqual(t, Reserved(dir), int64(1<<20))
	require.True(t, Release(dir))
	require.Zero(t, Reserved(dir))
	require.False(t, Release(dir))
}

func TestMeasureADirectoryThatDoesNotExistYet(t *testing.T) {
	u, err := Measure(filepath.Join(t.TempDir(), "a", "b"))
	require.NoError(t, err)
	require.Positive(t, u.Total)
}
