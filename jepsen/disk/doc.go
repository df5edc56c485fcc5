// Package disk injects power failures, stalls and ENOSPC into a directory.
//
// A disk is XFS on a loop device, and is released with the harness's mount namespace. Only synced data survives
// [Disk.CutPower]. [Disk.Restore] recovers from a power failure, and [Disk.Heal] from the other faults.
//
// This package is part of Weir's test harness and is not meant for users.
package disk
