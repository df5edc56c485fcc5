package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestByteSize(t *testing.T) {
	var size byteSize
	for text, want := range map[string]byteSize{"0": -1, "4096": 4096, "1.5GiB": 3 << 29, "2MB": 2_000_000} {
		require.NoError(t, size.UnmarshalText([]byte(text)))
		require.Equal(t, want, size, text)
	}
	for _, text := range []string{"", "-1", "10%", "much", "9EiB"} {
		require.ErrorContains(t, size.UnmarshalText([]byte(text)), "is not a size")
	}
}
