package preflight

// ReasonUndetected is the reason code for a change after which a replica would differ, and which only a verification would find.
const ReasonUndetected = "CHANGE_UNDETECTED"

// Undetected returns a warning of such a change.
func Undetected(change, remedy string) Problem {
	return Problem{Reason: ReasonUndetected, Warning: true, Detail: "only a verification would notice " + change, Remedy: remedy}
}
