//go:build full

package sqltoken

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Claims on another cluster's ranges are rejected until an administrator releases them.
func TestOperatorReleasesAChangefeed(t *testing.T) {
	eachProduct(t, func(t *testing.T, p product) {
		d := p.database(t)
		gone := []*Guard{d.guard("", "m"), d.guard("m", "")}
		for _, g := range gone {
			claimed(t, g, 5, Position{})
			require.NoError(t, d.put(g, "a", 50))
		}
		heir := d.guardOf(Owner{Cluster: "c2", Changefeed: "f", Run: 1, Session: "s"}, "", "")
		_, err := heir.Claim(t.Context(), Token{9, 1}, pos(7), always)
		var other *OtherOwnerError
		require.ErrorAs(t, err, &other)
		require.Equal(t, []string{"c", "f"}, []string{other.Owner.Cluster, other.Owner.Changefeed})

		_, err = Release(t.Context(), d.config(), "c", "")
		require.ErrorContains(t, err, "name the cluster and the changefeed")
		ranges, err := Release(t.Context(), d.config(), "c", "f2")
		require.NoError(t, err)
		require.Zero(t, ranges)
		ranges, err = Release(t.Context(), d.config(), "c", "f")
		require.NoError(t, err)
		require.EqualValues(t, 2, ranges)

		require.True(t, stale(t, d.put(gone[0], "a", 51)).Released, "a surviving process can no longer write")
		require.Equal(t, pos(7), claimed(t, heir, 9, pos(7)), "another cluster's resume position is ignored")
		refusedAsStale(t, d.put(gone[0], "a", 51))
	})
}
