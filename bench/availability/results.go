package main

import (
	"errors"
	"fmt"
	"strings"
)

// result is one line of the table.
type result struct {
	situation, figure string
	measured, target  string
	met               bool
}

func worked(situation, figure string, share, minimum float64) result {
	return result{situation, figure, fmt.Sprintf("%.2f %%", 100*share), fmt.Sprintf("at least %.0f %%", 100*minimum), share >= minimum}
}

// table formats the results as Markdown.
func table(results []result) string {
	var out strings.Builder
	out.WriteString("| situation | figure | measured | target |\n|---|---|---|---|\n")
	for i, r := range results {
		if i > 0 && results[i-1].situation == r.situation {
			r.situation = ""
		}
		if !r.met {
			r.measured += " **missed**"
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s |\n", r.situation, r.figure, r.measured, r.target)
	}
	return out.String()
}

// missed returns an error for each target that was missed.
func missed(results []result) (err error) {
	for _, r := range results {
		if !r.met {
			err = errors.Join(err, fmt.Errorf("%s: %s: %s, but the target is %s", r.situation, r.figure, r.measured, r.target))
		}
	}
	return err
}
