package run

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSchedulingDelayIsReported(t *testing.T) {
	var l schedulingDelay
	for range 200 {
		l.add(time.Millisecond)
	}
	l.add(time.Second)
	require.Equal(t, "scheduling delay of the harness: up to 1s; 1 of 201 samples exceeded 50ms", l.String())
	for range 5 {
		l.add(time.Second)
	}
	require.Contains(t, l.String(), "too busy")
}
