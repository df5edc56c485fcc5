// Package exitproof proves with file locks that a process has exited, so that its work can move before its lease expires.
//
// The kernel releases a lock when the last descriptor of it is closed. A paused process keeps its lock, and so does a child that
// has inherited the descriptor. Process ids play no part. A lock is trusted only on a local file system, during the boot in which it
// was taken, and in the very file that its owner has named: a copy of that file is unlocked while the owner lives.
//
// An agent locks its data directory, and its successor presents the same [Identity]. Workers have no directory of their own, so
// those of one user and machine witness each other's exits; see [Process].
package exitproof
