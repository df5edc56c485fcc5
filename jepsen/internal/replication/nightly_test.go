//go:build nightly

package replication

// nightly selects every case with every database, and makes a missing database a failure.
const nightly = true
