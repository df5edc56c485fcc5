package fault

import "slices"

// Catalogue is all kinds, by family.
func Catalogue() []*Kind {
	return slices.Concat(
		killKinds(), pauseKinds(), []*Kind{unheardFailures(), snapshotRejoin()}, networkKinds(), clockKinds(), diskKinds(), workKinds(),
		membershipKinds(), certificateKinds(), versionKinds(), recoveryKinds(), absentKinds(),
	)
}
