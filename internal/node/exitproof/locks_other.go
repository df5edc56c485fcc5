//go:build !linux

package exitproof

// keepsLocks conservatively trusts no file system on this platform.
func keepsLocks(int) (bool, error) { return false, nil }
