package fault

import "slices"

// Catalogue returns all fault kinds, grouped by family.
func Catalogue() []*Kind {
	return slices.Concat(
		killKinds(), pauseKinds(), []*Kind{delayedStartFailures(), snapshotRejoin()}, networkKinds(), clockKinds(), diskKinds(), workKinds(),
		membershipKinds(), certificateKinds(), versionKinds(), recoveryKinds(), absentKinds(),
	)
}
