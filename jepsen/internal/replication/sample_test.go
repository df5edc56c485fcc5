//go:build full && !nightly

package replication

// nightly is false in the full tier, which runs a sample of the cases.
const nightly = false
