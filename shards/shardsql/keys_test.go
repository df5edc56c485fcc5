//go:build full

package shardsql_test

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
)

func TestNewCountFencesExactlyTheOwnersOfItsKeys(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		for _, c := range []struct {
			name            string
			from, to, claim int
			fenced          []int
		}{
			{"split", 4, 8, 5, []int{1}},
			{"merge", 8, 4, 1, []int{1, 5}},
			{"common divisor", 4, 6, 5, []int{1, 3}},
			{"coprime", 3, 4, 3, []int{0, 1, 2}},
		} {
			old, depose := r.own("before "+c.name, c.from)
			for _, s := range old {
				require.NoError(t, r.write(r.db, s))
			}
			depose()
			r.removeGroup()
			current, depose := r.own("after "+c.name, c.to)
			require.NoError(t, r.write(r.db, current[c.claim]))
			for i, s := range old {
				if slices.Contains(c.fenced, i) {
					require.ErrorContains(t, r.write(r.db, s), "FENCED", "%s: shard %d", c.name, i)
				} else {
					require.NoError(t, r.write(r.db, s), "%s: shard %d", c.name, i)
				}
			}
			for _, s := range slices.Concat(current, current) {
				require.NoError(t, r.write(r.db, s))
			}
			depose()
			r.removeGroup()
		}
	})
}

func TestKeysStayFencedWhenTheNameOfTheirShardIsReused(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		first, depose := r.own("first", 2)
		depose()
		r.removeGroup()
		second, depose := r.own("second", 1)
		require.NoError(t, r.write(r.db, second[0]))
		depose()
		r.removeGroup()
		third, _ := r.own("third", 2)
		require.NoError(t, r.write(r.db, third[0]))
		require.ErrorContains(t, r.write(r.db, first[1]), "FENCED", "the second group has written these keys")
	})
}

func TestNamedShardsAndACountFenceEachOther(t *testing.T) {
	latin1 := target{name: "mysql in latin1", kind: mysql8.kind, parameters: "charset=latin1"}
	each(t, append([]target{latin1}, targets...), func(t *testing.T, r *rig) {
		counted, depose := r.own("counted", 1)
		require.NoError(t, r.write(r.db, counted[0]))
		depose()
		r.removeGroup()
		r.CreateGroup("g", "Zürich/2")
		next, depose := r.worker("named", 0)
		named := next()
		require.NoError(t, r.write(r.db, named))
		require.ErrorContains(t, r.write(r.db, counted[0]), "FENCED")
		depose()
		r.removeGroup()
		counted, _ = r.own("counted again", 2)
		require.NoError(t, r.write(r.db, counted[1]))
		require.ErrorContains(t, r.write(r.db, named), "FENCED")
	})
}

func TestTableWithALinguisticCollationIsRejected(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		require.NoError(t, r.write(r.db, owned[0]))
		r.exec(`ALTER TABLE weir_shard_fence ALTER table_name TYPE text COLLATE "en-x-icu"`)
		require.ErrorContains(t, r.write(r.pool(1), owned[1]), "SHARD_FENCE_UNAVAILABLE")
	})
}

// The expressions come from the page, on which each is a code block that begins with a comment.
func TestDocumentedHashEqualsShardOf(t *testing.T) {
	each(t, []target{postgres15, mysql8, mariadb}, func(t *testing.T, r *rig) {
		page, err := os.ReadFile("../../docs/reference/sql-fence.md")
		require.NoError(t, err)
		block := func(comment string) string {
			_, rest, found := strings.Cut(string(page), comment+"\n")
			require.True(t, found)
			text, _, _ := strings.Cut(rest, "```")
			return text
		}
		expression, parameter := block("-- MySQL and MariaDB: the shard of the column k, of 60"), "?"
		if r.isPostgres() {
			r.exec(block("-- PostgreSQL: the shard of a key"))
			expression, parameter = "weir_shard_of(k, 60)", "$1"
		}
		r.exec("CREATE TABLE hashed (k TEXT, shard INT GENERATED ALWAYS AS (" + expression + ") STORED)")
		for _, key := range append(strings.Fields(`order-17 Zürich \x41 a b c d e f g h`), "") {
			r.exec("DELETE FROM hashed")
			_, err := r.db.Exec("INSERT INTO hashed (k) VALUES ("+parameter+")", key)
			require.NoError(t, err)
			require.Equal(t, shards.ShardOf(key, 60), strconv.Itoa(r.number("SELECT shard FROM hashed")), key)
		}
	})
}
