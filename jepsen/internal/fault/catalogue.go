package fault

import (
	"slices"
	"time"
)

// Catalogue returns all fault kinds, grouped by family.
func Catalogue() []*Kind {
	return slices.Concat(
		killKinds(), pauseKinds(), []*Kind{delayedStartFailures(), snapshotRejoin(), blockedLog()}, networkKinds(), accessKinds(), clockKinds(),
		diskKinds(), []*Kind{corruption()}, workKinds(), membershipKinds(), certificateKinds(), versionKinds(), recoveryKinds(),
	)
}

// Named returns a kind of the catalogue. It panics if there is none; use [Find] for names from users.
func Named(name string) *Kind {
	for _, k := range Catalogue() {
		if k.Name == name {
			return k
		}
	}
	panic("unknown fault " + name)
}

// WithDuration returns a copy of the kind with other bounds for its duration.
func (k *Kind) WithDuration(least, most time.Duration) *Kind {
	changed := *k
	changed.Least, changed.Most = least, most
	return &changed
}
