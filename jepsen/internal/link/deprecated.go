package link

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Cut is the former name of Partition.
//
// Deprecated: Use [Link.Partition].
func (k *Link) Cut() { k.Partition() }

// Mend is the former name of Heal.
//
// Deprecated: Use [Link.Heal].
func (k *Link) Mend(reset bool) { k.Heal(reset) }

// Mend is the former name of Heal.
//
// Deprecated: Use [PerClient.Heal].
func (k *PerClient) Mend(client string) { k.Heal(client) }
