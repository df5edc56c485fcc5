package main

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// result is one line of the table.
type result struct {
	situation, figure string
	measured, target  string
	met               bool
}

func within(situation, figure string, took, limit time.Duration) result {
	return result{situation, figure, fmt.Sprintf("%.1f s", took.Seconds()), fmt.Sprintf("at most %.0f s", limit.Seconds()), took <= limit}
}

func worked(situation, figure string, share, minimum float64) result {
	return result{situation, figure, fmt.Sprintf("%.2f %%", 100*share), fmt.Sprintf("at least %.0f %%", 100*minimum), share >= minimum}
}

// balanced allows the busiest worker one shard more than an even share, as the scheduler does. An imbalance of zero means that no
// shard had an owner.
func balanced(situation string, g *group, imbalance float64) result {
	even := float64((g.shards + g.workers - 1) / g.workers)
	busiest := imbalance * even
	return result{
		situation, "shards of the busiest worker, on average", fmt.Sprintf("%.1f", busiest), fmt.Sprintf("at most %.0f", even+1),
		busiest > 0 && busiest <= even+1,
	}
}

// asFast compares two medians. A handoff takes milliseconds, so a difference of less than noise says nothing, whatever the ratio.
func asFast(situation, figure string, beside, alone time.Duration) result {
	const maxRatio, noise = 1.2, 25 * time.Millisecond
	ratio := float64(beside) / float64(alone)
	return result{
		situation, figure, fmt.Sprintf("%.2f times (%v against %v)", ratio, beside.Round(time.Millisecond), alone.Round(time.Millisecond)),
		fmt.Sprintf("at most %.1f times, or %d ms more", maxRatio, noise.Milliseconds()), ratio <= maxRatio || beside-alone <= noise,
	}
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
