package hooks

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/weir-project/weir/internal/base/advice"
)

// Quantity is an amount of a resource, in thousandths. Texts cannot be compared, because Kubernetes stores 1.5Gi as 1536Mi.
type Quantity float64

const one Quantity = 1000

// UnmarshalJSON reads a number, or a string with one of Kubernetes' suffixes.
func (q *Quantity) UnmarshalJSON(data []byte) error {
	text := strings.Trim(string(data), `"`)
	digits := strings.TrimRight(text, "numkKMGTPEi")
	unit, known := map[string]float64{
		"n": 1e-9, "u": 1e-6, "m": 1e-3, "": 1, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "P": 1e15, "E": 1e18,
		"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40, "Pi": 1 << 50, "Ei": 1 << 60,
	}[text[len(digits):]]
	number, err := strconv.ParseFloat(digits, 64)
	if err != nil || !known {
		return fmt.Errorf("%s is not a quantity, such as 500m or 2Gi", data)
	}
	*q = Quantity(math.Round(number * unit * float64(one)))
	return nil
}

// Resources are the requests and limits of a container or a claim.
type Resources struct{ Requests, Limits map[string]Quantity }

type quota struct {
	Metadata metadata
	Spec     struct{ Scopes, ScopeSelector any }
	Status   struct{ Hard, Used map[string]Quantity }
}

// checkQuotas rejects new servers that do not fit. They could otherwise use up the quota, and leave no room for the hooks of the
// rollback. The usage includes the pod of this hook, which reserves that room.
func (s *Spec) checkQuotas(found *inventory) error {
	needs := s.needs(found)
	for _, q := range found.quotas {
		if q.Spec.Scopes != nil || q.Spec.ScopeSelector != nil { // it may not apply to the servers
			continue
		}
		for resource, hard := range q.Status.Hard {
			if needs[resource] > 0 && q.Status.Used[resource]+needs[resource] > hard {
				return rejected("CHART_QUOTA_EXCEEDED", advice.Sayf("the quota %s has too little %s left for the new servers", q.Metadata.Name, resource).
					Next("raise it; new servers start before old ones stop"))
			}
		}
	}
	return nil
}

// needs returns what the servers that do not exist yet will use, under the names that quotas have for it.
func (s *Spec) needs(found *inventory) map[string]Quantity {
	needs := map[string]Quantity{}
	for _, id := range s.Servers {
		if _, exists := found.sets[id]; exists {
			continue
		}
		needs["pods"] += one
		for resource, amount := range s.Resources.Requests {
			needs[resource] += amount
			needs["requests."+resource] += amount
		}
		for resource, amount := range s.Resources.Limits {
			needs["limits."+resource] += amount
		}
		if _, exists := found.claims[id]; !exists {
			needs["persistentvolumeclaims"] += one
			needs["requests.storage"] += s.Storage
		}
	}
	return needs
}
