package checker

// Comparison is a comparison of a replica with its source. It was made while nothing wrote to the source, and after the
// changefeed's watermark had passed the end of its log, so lag explains no difference.
type Comparison struct {
	// After describes the preceding fault. At is when the comparison began.
	After string
	At    int64
	// Healthy is set if the changefeed's health was ok both before and after the tables were read.
	Healthy bool
	// Tables has the result of [Lines] for each table.
	Tables []*Report
}

// HealthyReplicas checks that tables differ only while the changefeed reports a problem.
func HealthyReplicas(comparisons []Comparison) *Report {
	r := &Report{Check: "tables are equal whenever health is ok"}
	for _, c := range comparisons {
		if !c.Healthy {
			continue
		}
		for _, table := range c.Tables {
			r.Looked++
			if table.Count > 0 {
				r.violateAt(c.At, "after %s, health is ok although %d rows differ, such as %s", c.After, table.Count, table.Violations[0])
			}
		}
	}
	return r
}
