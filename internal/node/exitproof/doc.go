// Package exitproof proves with file locks that a process has exited, so that its work can move before its lease expires.
//
// The leader cannot tell a dead node from one that is paused or cut off, so it normally waits for the whole lease. The kernel of the node's
// machine does know. Each process therefore holds a lock on a file while it lives, and another process that finds the lock free can tell
// the leader. A false proof would give work two owners, whereas a missing one only costs the wait, so in any doubt there is no proof.
//
// The kernel releases a lock when the last descriptor of it is closed. A paused process keeps its lock, and so does a child that
// has inherited the descriptor. Process ids play no part. A lock is trusted only on a local file system, during the boot in which it
// was taken, and in the very file that its owner has named: a copy of that file is unlocked while the owner lives.
//
// An agent locks its data directory, and its successor presents the same [Identity]. Workers have no directory of their own, so
// those of one user and machine witness each other's exits; see [Process]. A witness first waits until the dead worker's last write can no
// longer take effect.
package exitproof
