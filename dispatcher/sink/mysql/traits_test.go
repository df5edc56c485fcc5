//go:build full

package mysql

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/dispatcher/schema"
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

func TestATruncationIsADoubtWithoutProcess(t *testing.T) {
	for _, kind := range []database.Kind{database.MariaDB, database.MySQL} {
		admin := database.New(t, kind)
		guest := admin
		guest.User = admin.Name + "_guest"
		account := guest.User + "@'127.0.0.1'"
		query(t, admin, "CREATE USER "+account)
		query(t, admin, "GRANT ALL ON "+admin.Name+".* TO "+account)
		p := fixtureOf(t, guest)
		f := sinktest.NewTracked(t, p)
		f.Replica("t", sinktest.Plain, sinktest.Put(1, "a"))
		truncate := sinktest.Step("u", "u", sinktest.Plain)
		truncate.Truncate = true
		f.Replica("u", sinktest.Plain, sinktest.Put(1, "a"))
		f.Migrate(truncate)
		require.Zero(t, p.Describe(t, "t").ServerDoubt, "Weir's own truncations do not count")

		p.Query(t, "TRUNCATE t")
		p.Query(t, "INSERT INTO t VALUES (1, 'old')")
		f.Migrate(sinktest.Step("t", "t", sinktest.Plain+"; n integer", sinktest.AddColumn("n", "integer", "")))
		require.NotZero(t, p.Describe(t, "t").ServerDoubt)
		p.Accept(t)
		require.Zero(t, p.Describe(t, "t").ServerDoubt)
	}
}

func TestAReplacedReplicaIsInDoubtAgainAfterARestart(t *testing.T) {
	p := fixtureOf(t, database.New(t, database.MariaDB))
	doubtAfterRestart := func() uint64 {
		require.Zero(t, p.Describe(t, "t").ServerDoubt)
		p.Query(t, `UPDATE weir_tables SET key_columns = replace(key_columns, '"start":"', '"start":"before ')`)
		return p.Describe(t, "t").ServerDoubt
	}
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", sinktest.Plain, sinktest.Put(1, "a"))
	require.Zero(t, doubtAfterRestart(), "nobody else has changed the table")

	p.Query(t, "TRUNCATE t")
	f.Migrate(sinktest.Recopy("t", sinktest.Plain, schema.CopyOwn))
	f.Copy(w, sinktest.Plain, sinktest.Put(1, "a"))
	require.NotZero(t, doubtAfterRestart(), "the repair may be lost")

	p.Query(t, "OPTIMIZE TABLE t")
	p.Accept(t)
	require.NotZero(t, doubtAfterRestart(), "the writes since the verification may be lost")
}
