package shards_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
)

func TestAShardHasTheBucketsOfItsKeys(t *testing.T) {
	for _, count := range []int{1, 2, 3, 4, 6, 12} {
		for number := range count {
			keys := shards.Keys{Number: number, Count: count}
			buckets, err := keys.Buckets(12)
			require.NoError(t, err)
			require.Len(t, buckets, 12/count)
			for i := range 100 {
				key := strconv.Itoa(i)
				require.Equal(t, keys.Contains(key), slices.Contains(buckets, int(shards.Hash(key)%12)))
			}
		}
	}
}

func TestBucketsThatShardsWouldShareAreRefused(t *testing.T) {
	for _, total := range []int{64, 3, 0, -6} {
		_, err := shards.Keys{Number: 1, Count: 6}.Buckets(total)
		require.ErrorContains(t, err, "BUCKETS_MISMATCH: "+strconv.Itoa(total)+" buckets cannot be divided evenly among 6 shards")
	}
	_, err := shards.Keys{}.Buckets(64)
	require.ErrorContains(t, err, "a named shard has no buckets")
}

func TestFormattedTokensHaveAFixedWidth(t *testing.T) {
	require.Equal(t, "00000000000000000009", shards.FormatToken(9))
	require.Equal(t, "09223372036854775807", shards.FormatToken(1<<63-1))
}
