package schedbench_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/schedbench"
)

// `make bench-scheduler` runs 200 worlds, of which these are the first.
func TestASampleOfWorldsMeetsTheTargets(t *testing.T) {
	require.NoError(t, schedbench.MeasureAll(1, 8, schedbench.Current()).Check())
}
