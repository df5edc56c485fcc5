//go:build full

package shardsql_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
)

// withIsolation returns the target with another default isolation level.
func (on target) withIsolation(level string) target {
	on.name, on.isolation = on.name+"-"+level, level
	if on.isMySQL() {
		variable := map[bool]string{true: "tx_isolation", false: "transaction_isolation"}[on.kind == mariadb.kind]
		on.parameters += "&" + variable + "=%27" + strings.ReplaceAll(level, " ", "-") + "%27"
	}
	return on
}

func (on target) inParallel() target {
	on.name, on.parallel = on.name+"-parallel", true
	return on
}

func (on target) withXA() target {
	on.name, on.xa = on.name+"-xa", true
	return on
}

func (on target) pythonDriver() string {
	if on.isMySQL() {
		return "pymysql"
	}
	return "psycopg2"
}

// pairReleases lets the previous release take over from both languages, and the other way round. Its Python package stands for that
// release, whose Go packages send the same statements. A database may also still have the functions that release 0.5.0 has installed.
func pairReleases(t *testing.T, list ...target) {
	current, python050, python070 := newPythonPackage(t, repository), releasedPythonPackage(t, "0.5.0"), releasedPythonPackage(t, "0.7.0")
	for _, on := range list {
		previous, installer := python070.client(on.pythonDriver(), "cursor"), python050.client(on.pythonDriver(), "cursor")
		storedFunctions := fenceCase{name: "over the functions of 0.5.0", where: setup.isPostgres, installer: &installer}
		for _, own := range []client{standard, current.client(on.pythonDriver(), "cursor")} {
			pair(t, setup{on, own}, []fenceCase{{name: "from 0.7.0", stale: &previous}, {name: "by 0.7.0", successor: &previous}, storedFunctions})
			pair(t, setup{on.withoutDDL(), own}, []fenceCase{storedFunctions}) // so the functions are not upgraded
		}
	}
}

func pair(t *testing.T, s setup, cases []fenceCase) {
	for _, c := range cases {
		c.event = statements()
		if isWrapped(s) && c.stale == nil {
			c.first = calls("argument") // so that the hold travels with the write
		}
		if c.where == nil || c.where(s) {
			t.Run(s.name+"-"+s.client.driver+"/"+c.name, func(t *testing.T) {
				t.Parallel()
				checkCase(t, s, c)
			})
		}
	}
}

func (on target) withoutDDL() target {
	on.name, on.forbidDDL = on.name+"-without-ddl", true
	return on
}

// installFunctions lets an old client claim a shard first, and then a new one, which upgrades the functions if it may.
func (r *rig) installFunctions(s *shards.Shard, old, current client) {
	require.NoError(r.t, old.open(r, func(string) {}).write(s, func() {}))
	if !r.isPostgres() {
		return
	}
	const holds = "SELECT count(*) FROM pg_proc WHERE proname LIKE 'weir_shard_hold%'"
	require.Equal(r.t, 1, r.number(holds))
	require.NoError(r.t, current.open(r, func(string) {}).write(s, func() {}))
	require.Equal(r.t, r.forbidDDL, r.number(holds) == 1)
}

// The nightly run has the other databases and isolation levels.
func TestReleasesExcludeEachOther(t *testing.T) {
	t.Parallel()
	pairReleases(t, postgres15, mariadb.inParallel(), mariadb.withXA())
}
