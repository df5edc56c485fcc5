package fault

// Record is what became of one fault: a line of faults.jsonl. Times are CLOCK_BOOTTIME in nanoseconds.
type Record struct {
	N       int      `json:"n"`
	Kind    string   `json:"kind"`
	Family  Family   `json:"family"`
	Targets []string `json:"targets"`
	// Detail says what was done to whom.
	Detail string `json:"detail"`
	// Trigger is what the fault waited for, "" if it came by time alone.
	Trigger string `json:"trigger,omitempty"`
	Begun   int64  `json:"begun"`
	Mended  int64  `json:"mended"`
	// Instants are when a process was stopped and went on within the fault, where that is what matters.
	Instants []int64 `json:"instants,omitempty"`
	// Operations are the requests in flight that it hit, Calls the calls to sinks.
	Operations int `json:"operations"`
	Calls      int `json:"calls"`
	// Overlaps is how many other faults were active when it began.
	Overlaps int `json:"overlaps"`
	// Majority: no server could decide anything meanwhile, as planned, so that nobody can be blamed for being slow.
	Majority bool `json:"majority,omitempty"`
	// Unreal is what speaks against the fault having been there, "" if nothing does.
	Unreal string `json:"unreal,omitempty"`
}

// Hit says whether it hit anything in flight.
func (r *Record) Hit() bool { return r.Operations+r.Calls > 0 }

// Completed counts the faults of a kind that really happened.
func Completed(records []Record, kind string) (n int) {
	for i := range records {
		if records[i].Kind == kind && records[i].Unreal == "" {
			n++
		}
	}
	return n
}
