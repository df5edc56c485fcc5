// Package upgrade tests that the current build continues from the data directories and sinks of released builds.
//
// Each archive in testdata is named after the commit that wrote it. It holds a cluster that was killed while it replicated
// one change log into SQLite, PostgreSQL and MariaDB:
//
//	s1.data, s2.data, s3.data   servers with a snapshot and a log; s3 caught up by InstallSnapshot
//	n1.data                     the agent
//	sqlite.db*                  the SQLite sink with its write-ahead log
//	postgres.sql, mariadb.sql   dumps of the other sinks
//	complete.wal2json           the change log; source.wal2json is the prefix that the cluster was given
//	manifest.json               the state hash and the responses that the released build reported
//
// Never regenerate an archive with a newer build. To add a release, install the databases (make databases) and run:
//
//	go test -tags fixture ./jepsen/internal/upgrade -run TestGenerateFixture \
//		-args -fixture.binary=/path/to/released/weir -fixture.name=COMMIT
package upgrade
