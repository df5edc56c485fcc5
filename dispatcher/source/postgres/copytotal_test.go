package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnOutrunTotalIsUnknown(t *testing.T) {
	total := copyTotal{rows: 100}
	require.Zero(t, total.after(100, false))
}
