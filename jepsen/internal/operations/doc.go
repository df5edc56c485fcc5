// Package operations tests operating procedures on real processes: installation, rolling upgrades, membership changes,
// restores, hours of ordinary operation, and the commands of examples/three-machines and docs/operate/cluster.md.
//
// The tests need root and take minutes, so they belong to the nightly tier (`-tags full,nightly`). Each runs in
// its own PID, mount and network namespaces. A failed test keeps its logs and data directories and prints their location.
// WEIR_BINARY names the binary under test; by default it is built.
package operations
