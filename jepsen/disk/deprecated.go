package disk

// This file keeps the names that release 6a412ac exported and that have been replaced.

// Mend is the former name of Heal.
//
// Deprecated: Use [Disk.Heal].
func (d *Disk) Mend() error { return d.Heal() }
