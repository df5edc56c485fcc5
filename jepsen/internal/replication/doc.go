// Package replication tests, through the weir binary alone, that ordinary PostgreSQL databases replicate correctly: types,
// table shapes, migrations recorded from real tools, large inputs, resumable copies, failover, and the upgrade from wal2json.
//
// With `-tags full` the tests run a sample. With `-tags full,nightly` they run every test and case with every database, and fail
// if a database is missing. WEIR_BINARY names the binary under test; by default it is built.
//
// testdata/record/record records the migrations again, and `go test -tags full -run TestCompatibilityPage -update` writes
// docs/replication/compatibility.md.
package replication
