//go:build weirfault

package fence

import "time"

// PlantedFault describes the bug seeded in this build. Tests use it to show that sinks reject a stale owner on their own,
// and that the checkers detect overlapping owners.
const PlantedFault = "a node's gate stays open for an hour after its lease"

const overstay = time.Hour
