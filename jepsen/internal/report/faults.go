package report

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/jepsen/internal/fault"
)

// effective reports whether a fault was verified and affected work in flight.
func effective(f *fault.Record) bool { return f.Unreal == "" && f.Hit() }

// describeFault returns a one-line description of a fault and its impact.
func describeFault(f *fault.Record) string {
	text := f.Detail
	if text == "" {
		text = f.Kind + " " + strings.Join(f.Targets, ", ")
	}
	if f.Trigger != "" {
		text += "; trigger: " + f.Trigger
	}
	if effective(f) {
		text += fmt.Sprintf("; hit %d operations and %d sink calls in flight", f.Operations, f.Calls)
	}
	if f.Unreal != "" {
		text += "; not verified: " + f.Unreal
	}
	return text
}
