package main

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/availability"
)

func TestAnyViolationFailsARun(t *testing.T) {
	failed := errors.New("exit status 1")
	_, err := resultOf([]byte(`result: {"Violations":["gap"]}`), nil)
	require.ErrorContains(t, err, "gap")
	_, err = resultOf([]byte(`result: {"Reports":1}`), failed)
	require.ErrorIs(t, err, failed)
	_, err = resultOf([]byte("panic"), failed)
	require.ErrorIs(t, err, failed)
}

func TestASampleOfWorldsHasAMinimumShare(t *testing.T) {
	verdict := func(busy time.Duration) error {
		sample := newTally(settings{worlds: true}, io.Discard)
		for seed := range uint64(minRuns) {
			sample.done++
			sample.add(seed, runResult{
				Measures: availability.Measures{Total: 100 * time.Second, Busy: busy, Gaps: 10}, Reports: 100, Contained: []time.Duration{time.Minute},
			})
		}
		return sample.verdict(t.Context())
	}
	require.NoError(t, verdict(86*time.Second))
	require.Error(t, verdict(84*time.Second))
}

func TestTheLongerBoundsMustBeRare(t *testing.T) {
	sample := newTally(settings{worlds: true}, io.Discard)
	sample.done = minRuns - 1
	sample.add(1, runResult{Coincidence: true})
	require.NoError(t, sample.verdict(t.Context()))
	sample.add(2, runResult{Coincidence: true})
	require.ErrorContains(t, sample.verdict(t.Context()), "longer bounds")
}
