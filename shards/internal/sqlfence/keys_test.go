package sqlfence

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShardsOverlapIfAHashBelongsToBoth(t *testing.T) {
	for m := uint64(1); m <= 12; m++ {
		for n := uint64(1); n <= 12; n++ {
			shared := map[[2]uint64]bool{}
			for hash := range m * n {
				shared[[2]uint64{hash % m, hash % n}] = true
			}
			for a := range m {
				keys := Keys{Shard: decimal(a), Modulus: m}
				var want []string
				for b := range n {
					require.Equal(t, shared[[2]uint64{a, b}], keys.overlaps(Keys{Shard: decimal(b), Modulus: n}), "%d of %d and %d of %d", a, m, b, n)
					if shared[[2]uint64{a, b}] {
						want = append(want, decimal(b))
					}
				}
				require.Equal(t, want, keys.overlappingShards(n, uint64(len(want))))
				require.Nil(t, keys.overlappingShards(n, uint64(len(want))-1))
			}
		}
	}
}

func FuzzKeyRow(f *testing.F) {
	for _, seed := range []string{"64/17", "0/a/b:c", "064/1", "64", "-1/0"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		owner := Owner{Group: "g"}
		if keys, err := owner.parseKeyRow("g:" + rest); err == nil {
			require.Equal(t, "g:"+rest, owner.keyRow(keys))
			require.Greater(t, after(owner.keyRow(Keys{Modulus: keys.Modulus})), "g:"+rest, "the search for overlaps must advance")
		}
	})
}
