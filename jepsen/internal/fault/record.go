package fault

// Record is a line of faults.jsonl. Times are CLOCK_BOOTTIME in nanoseconds.
type Record struct {
	N       int      `json:"n"`
	Kind    string   `json:"kind"`
	Family  Family   `json:"family"`
	Targets []string `json:"targets"`
	// Detail describes the fault and its targets.
	Detail string `json:"detail"`
	// Trigger is the event that triggered the fault, if any.
	Trigger string `json:"trigger,omitempty"`
	Begun   int64  `json:"begun"`
	// Injected is when the injection had completed.
	Injected int64 `json:"injected,omitempty"`
	// Mended is when the fault had been healed, or 0 while it is active.
	Mended int64 `json:"mended"`
	// Instants are the pause and resume times, for faults whose timing matters.
	Instants []int64 `json:"instants,omitempty"`
	// Operations and Calls count the requests and sink calls in flight at injection.
	Operations int `json:"operations"`
	Calls      int `json:"calls"`
	// Overlaps is how many other faults were active when it began.
	Overlaps int `json:"overlaps"`
	// Majority is set if the fault deliberately lost quorum, so unavailability is expected.
	Majority bool `json:"majority,omitempty"`
	// Unreal explains why the fault's effect could not be verified. It is empty for a verified fault.
	Unreal string `json:"unreal,omitempty"`
}

// Hit reports whether the fault affected work in flight.
func (r *Record) Hit() bool { return r.Operations+r.Calls > 0 }

// Completed counts the verified faults of a kind.
func Completed(records []Record, kind string) (n int) {
	for i := range records {
		if records[i].Kind == kind && records[i].Unreal == "" {
			n++
		}
	}
	return n
}
