package checker

import "cmp"

// Lines checks that two tables, given as the sorted texts of their rows, are equal.
func Lines(table string, want, got []string) *Report {
	r := &Report{Check: "the replica equals the upstream, row by row", Looked: len(want)}
	for i, j := 0, 0; i < len(want) || j < len(got); {
		order := 0
		switch {
		case i == len(want):
			order = 1
		case j == len(got):
			order = -1
		default:
			order = cmp.Compare(want[i], got[j])
		}
		switch {
		case order < 0:
			r.violate("%s: row (%s) is missing", table, want[i])
			i++
		case order > 0:
			r.violate("%s: row (%s) should not be there", table, got[j])
			j++
		default:
			i, j = i+1, j+1
		}
	}
	r.figure("rows compared", int64(len(want)))
	return r
}
