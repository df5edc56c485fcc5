package preflight

// ReasonNotDurable warns of a server-wide setting with which a source or sink can lose commits that it has acknowledged.
const ReasonNotDurable = "DURABILITY_RELAXED"

// NotDurable returns the warning for such a setting.
func NotDurable(server, setting, remedy string) Problem {
	return Problem{
		Reason: ReasonNotDurable, Warning: true, Remedy: remedy,
		Detail: server + " has " + setting + ", so it can lose commits in a crash, and all tables may then have to be copied again",
	}
}
