//go:build full

package mysql

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/replication/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

func TestATruncationIsADoubtUnderAnyName(t *testing.T) {
	for _, kind := range []database.Kind{database.MariaDB, database.MySQL} {
		p := fixtureOf(t, database.New(t, kind))
		f := sinktest.NewTracked(t, p)
		names := []string{"t", "t2", "a.b-c#d", "Über", "中", "con"}
		for _, name := range names {
			f.Replica(name, sinktest.Plain, sinktest.Put(1, "a"))
		}
		for _, name := range names {
			require.Zero(t, p.Describe(t, name).Doubt, name)
			p.Query(t, "TRUNCATE "+quote(name))
			require.NotZero(t, p.Describe(t, name).Doubt, name)
		}
	}
}
