package checker

import "fmt"

// Report is the result of one checker.
type Report struct {
	// Check is the check's name. Reports with the same name are merged.
	Check string `json:"check"`
	// Looked is the number of items examined.
	Looked int `json:"looked"`
	// Violations describes the first maxViolations violations. Count includes all of them.
	Violations []string `json:"violations,omitempty"`
	Count      int      `json:"count"`
	// Instants holds the CLOCK_BOOTTIME of each violation in nanoseconds, or 0 if unknown.
	Instants []int64 `json:"instants,omitempty"`
	// Figures are named measurements.
	Figures map[string]int64 `json:"figures,omitempty"`
	// Timely is set if the check's violations are only missed deadlines, which an overloaded machine can cause.
	Timely bool `json:"timely,omitempty"`
}

const maxViolations = 20

func (r *Report) violate(format string, args ...any) { r.violateAt(0, format, args...) }

// violateAt records a violation and its time.
func (r *Report) violateAt(at int64, format string, args ...any) {
	r.Count++
	if len(r.Violations) < maxViolations {
		r.Violations = append(r.Violations, fmt.Sprintf(format, args...))
		r.Instants = append(r.Instants, at)
	}
}

func (r *Report) figure(name string, value int64) {
	if r.Figures == nil {
		r.Figures = map[string]int64{}
	}
	r.Figures[name] = value
}
