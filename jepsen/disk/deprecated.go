package disk

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Mend is the former name of Heal.
//
// Deprecated: Use [Disk.Heal].
func (d *Disk) Mend() error { return d.Heal() }
