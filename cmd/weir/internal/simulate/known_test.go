package main

import (
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/availability"
)

type kinds = []availability.Kind

func TestTheListMustBeRightInBothDirections(t *testing.T) {
	list := violationList{7: {availability.Collateral, availability.Gap}}
	require.NoError(t, list.compare(1, nil))
	require.NoError(t, list.compare(7, kinds{availability.Gap, availability.Collateral, availability.Gap}))
	require.Error(t, list.compare(1, kinds{availability.Gap}), "a new violation")
	require.Error(t, list.compare(7, nil), "a world that has been fixed")
	require.Error(t, list.compare(7, kinds{availability.Gap}), "one that has been fixed in part")
	require.Error(t, list.compare(7, kinds{availability.Collateral, availability.FalseOK, availability.Gap}), "one that has got worse")
}

// A world that checks too little, or in which Weir hides lost work, must be fixed at once.
func TestOnlyTheSchedulersMissesMayBeListed(t *testing.T) {
	for seed, listed := range knownViolations() {
		require.NotEmpty(t, listed, seed)
		require.True(t, slices.IsSorted(listed), seed)
		require.Subset(t, kinds{availability.Collateral, availability.Gap, availability.LowShare, availability.UnnamedPoison}, listed, seed)
	}
}

func TestOnlyViolationsExplainTheFailureOfARun(t *testing.T) {
	failed := errors.New("exit status 1")
	p, err := resultOf([]byte(`result: {"Violations":["gap"]}`), failed)
	require.NoError(t, err)
	require.Equal(t, kinds{availability.Gap}, p.Violations)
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
