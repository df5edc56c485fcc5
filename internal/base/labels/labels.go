// Package labels converts between the state machine's canonical labels and the maps of the API and of configurations.
package labels

import (
	"maps"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// FromMap validates labels and returns their canonical form.
func FromMap(m map[string]string) (fsm.Labels, error) {
	pairs := make([]string, 0, len(m))
	for key, value := range m {
		pairs = append(pairs, key+"="+value)
	}
	slices.Sort(pairs) // so that the error names the same label every time
	return fsm.ParseLabels(pairs...)
}

// ToMap returns the labels by key, or nil if there are none.
func ToMap(l fsm.Labels) map[string]string {
	if l == "" {
		return nil
	}
	return maps.Collect(l.All())
}
