//go:build !weirfault

package fence

import "time"

// PlantedFault describes the bug seeded by the weirfault build tag. It is empty in production builds.
const PlantedFault = ""

// overstay is how long a node keeps writing after its lease expires.
const overstay time.Duration = 0
