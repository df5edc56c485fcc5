// Package upstream reproduces known bugs in third-party libraries, to show that Weir's testing methods detect them and how
// Weir avoids them. Run it with `make nightly ONLY=upstream-bugs`.
//
// It is a separate module, so its pinned versions are not linked into Weir. Bugs of hashicorp/raft itself are reproduced
// next to their guards, in the tests of package raftnode.
package upstream
