package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReleasesBeforeMay2025AreUnsafe(t *testing.T) {
	for version, want := range map[string]bool{
		"14.17": true, "14.18": false, "15.12 (Debian 15.12-0+deb12u2)": true, "15.20": false, "16.8": true, "17.4": true, "17.5": false,
		"17beta1": true, "18beta1": false, "18.0": false,
	} {
		_, isOlder := firstSafeRelease(version)
		require.Equal(t, want, isOlder, version)
	}
}
