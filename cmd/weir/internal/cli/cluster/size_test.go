package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASizeHasOneMeaning(t *testing.T) {
	var size byteSize
	for text, want := range map[string]byteSize{"1.5GiB": 3 << 29, "0.125 MiB": 1 << 17, "010": 10} {
		require.NoError(t, size.UnmarshalText([]byte(text)))
		require.Equal(t, want, size)
	}
	for _, text := range []string{"1,5GiB", "1,024MiB", "1.024MiB", "2.000", "1.5"} {
		require.ErrorContains(t, size.UnmarshalText([]byte(text)), "separator", text)
	}
}
