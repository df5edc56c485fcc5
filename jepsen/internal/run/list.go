package run

import "github.com/weir-project/weir/jepsen/internal/fault"

// List prints the workloads, cases and fault kinds, and why any kind is unavailable on this machine.
func List(o *Options) {
	o.printf("workloads")
	for _, w := range Workloads() {
		o.printf("  %-18s %s", w.Name, w.Does)
	}
	o.printf("workloads with their own fault schedule")
	for _, w := range scriptedWorkloads() {
		o.printf("  %-18s %s", w.Name, w.Does)
	}
	here := fault.LocalEnvironment()
	var missing []*fault.Kind
	o.printf("cases")
	for _, c := range Cases() {
		o.printf("  %-29s %s", c.Name, c.description())
	}
	o.printf("faults")
	for _, k := range fault.Catalogue() {
		if k.Unavailable(here) != "" {
			missing = append(missing, k)
			continue
		}
		o.printf("  %-18s %-8s %s", k.Name, k.Family, k.Does)
		o.printf("  %-27s (%s)", "", k.How)
	}
	o.printf("faults of %s only", PostgresWorkload)
	for _, k := range []*fault.Kind{new(fault.Sink).Rollback(), new(fault.Sink).Replaced()} {
		o.printf("  %-18s %-8s %s", k.Name, k.Family, k.Does)
	}
	o.printf("faults of %s only", lockoutName)
	for _, k := range append((&fault.Lockout{Peer: "source"}).Kinds(), (&fault.Lockout{Peer: "sink"}).Kinds()...) {
		o.printf("  %-18s %-8s %s", k.Name, k.Family, k.Does)
	}
	o.printf("unavailable faults")
	for _, k := range missing {
		o.printf("  %-18s %s", k.Name, k.Unavailable(here))
	}
}
