//go:build nightly

package shardsql_test

import (
	"slices"
	"testing"
)

func TestEverySetupOfGo(t *testing.T) {
	noAutocommit := target{name: "mariadb-without-autocommit", kind: mariadb.kind, ownerParameters: "autocommit=0"}
	conform(t, slices.Concat(setupsOf(standard, noAutocommit, noAutocommit.withXA()),
		setupsOf(adapter, servers...), setupsOf(adapter, mysql8.withXA(), mariadb.withXA()), setupsOf(nativePgx, postgres18)))
}

func TestEverySetupOfWrappedConnections(t *testing.T) {
	var setups []setup
	for _, mode := range []string{"cache_describe", "describe_exec", "simple_protocol"} {
		on := target{name: mode, kind: postgres18.kind, parameters: "&default_query_exec_mode=" + mode}
		setups = append(setups, setup{on, nativePgx})
	}
	conform(t, setups)
}

func TestEverySetupOfPython(t *testing.T) {
	python := newPythonPackage(t, repository)
	knowsPsycopg := python.has("sqlalchemy.dialects.postgresql.psycopg") // from 2.0 on
	for _, layer := range []string{"cursor", "connection", "session"} {
		setups := slices.Concat(
			setupsOf(python.client("psycopg2", layer), postgres15, postgres18, pooled),
			setupsOf(python.client("pymysql", layer), mysql8, mariadb),
			setupsOf(python.client("sqlite3", layer), sqliteFile))
		if layer == "cursor" || knowsPsycopg {
			setups = append(setups, setupsOf(python.client("psycopg", layer), postgres15, postgres18, pooled)...)
		}
		conform(t, setups)
	}
}

func TestEverySetupOfAsyncio(t *testing.T) {
	python := newPythonPackage(t, repository)
	for _, driver := range []string{"asyncpg", "async-psycopg"} {
		setups := setupsOf(python.client(driver, "cursor"), postgres18, pooled)
		if driver == "asyncpg" || python.has("sqlalchemy.dialects.postgresql.psycopg") {
			setups = append(setups, setup{postgres15, python.client(driver, "connection")}, setup{postgres18, python.client(driver, "session")})
		}
		conform(t, setups)
	}
}

func TestEverySetupOfDjango(t *testing.T) {
	python := newPythonPackage(t, repository)
	conform(t, slices.Concat(
		setupsOf(python.djangoOnPostgres(), postgres18, pooled),
		setupsOf(python.client("pymysql", "django"), mariadb),
		setupsOf(python.client("sqlite3", "django"), sqliteFile)))
}

// variations returns the servers at their other isolation levels, and with parallel transactions.
func variations() (all []target) {
	for _, on := range []target{postgres15, pooled} {
		all = append(all, on.withIsolation("repeatable read"), on.withIsolation("serializable"))
	}
	for _, on := range []target{mysql8, mariadb, mysql8.inParallel(), mariadb.inParallel(), mysql8.withXA(), mariadb.withXA()} {
		all = append(all, on.withIsolation("read committed"), on.withIsolation("serializable"))
	}
	for _, on := range []target{postgres15, mysql8, mariadb} {
		all = append(all, on.withIsolation("read uncommitted"))
	}
	return append(all, mysql8.inParallel(), mariadb.inParallel(), mysql8.withXA(), mariadb.withXA())
}

func TestEverySetupOfIsolation(t *testing.T) {
	python := newPythonPackage(t, repository)
	for some := range slices.Chunk(variations(), 4) {
		var setups []setup
		for _, on := range some {
			setups = append(setups, setup{on, standard}, setup{on, python.client(on.pythonDriver(), "cursor")})
		}
		conform(t, setups)
	}
}

func TestEverySetupOfReleases(t *testing.T) { pairReleases(t, slices.Concat(servers, variations())...) }
