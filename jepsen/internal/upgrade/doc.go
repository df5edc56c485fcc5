// Package upgrade tests that the current build continues from the data directories and sinks of released builds.
//
// Each archive in testdata is named after the release that wrote it. It holds a cluster that was killed while it replicated
// one change log into SQLite, PostgreSQL and MariaDB:
//
//	s1.data, s2.data, s3.data   servers with a snapshot and a log; s3 caught up by InstallSnapshot
//	n1.data                     the agent
//	sqlite.db*                  the SQLite sink with its write-ahead log
//	postgres.sql, mariadb.sql   dumps of the other sinks
//	complete.wal2json           the change log; source.wal2json is the prefix that the cluster was given
//	manifest.json               the state hash and the responses that the released build reported
//
// From release 0.3.0 on, the data directories also have a history of events, and a shard group was running. Its worker, package
// shardworker, linked the release's library:
//
//	shards.db                   the writes and the fence row of one shard; those of two others are in the dumps
//	earlier                     the servers' data directories from before the shards had owners, which issue outdated tokens
//
// From release 0.4.0 on, each of the three databases also has a group that was resized from 2 to 4 shards. Half of its owner rows and
// key rows were written by the release's Go library, and the others by its Python package.
//
// From release 0.5.0 on, those groups consume a table of events, so each database has cursor rows from both languages, of both counts.
// The dump of PostgreSQL also has the fence's functions and trigger.
//
// From release 0.6.0 on, the cursors have origins, which the cluster has recorded, and a user has parked one shard.
//
// From release 0.7.0 on, the resized groups have a completed barrier with its arrivals, and a tolerance for failing shards.
//
// The archives in testdata/pgoutput hold a cluster that was killed while it replicated from PostgreSQL to PostgreSQL:
//
//	s1.data to s4.data, n1.data   three founding servers, a joined server and the agent
//	source                        the source's data directory, with the release's event triggers, publication and slot,
//	                              and unread WAL that contains rows and schema changes
//	postgres.sql                  a dump of the sink, in which the copy of one table is unfinished
//	weir.backup                   a backup of the cluster, from release 0.3.0 on with a group, which from 0.4.0 on is resized
//
// Only a data directory can keep a slot and its WAL, so that test needs the PostgreSQL major version that wrote the archive.
//
// Never regenerate an archive with a newer build. To add a release, list it in package release, install the databases
// (make databases) and run the following command. It builds the release, and writes only the archives that are missing.
//
//	go test -tags full,fixture ./jepsen/internal/upgrade -run TestGenerate
package upgrade
