package results

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// Table returns the report as a Markdown table of medians and ranges, with the targets that guide tuning.
func (r *Report) Table() string { return r.table(true) }

// table leaves the targets out for the manual, because they are no promise to users.
func (r *Report) table(withTargets bool) string {
	var b strings.Builder
	row := func(cells ...string) {
		if !withTargets {
			cells = cells[:len(cells)-1]
		}
		b.WriteString("| " + strings.Join(cells, " | ") + " |\n")
	}
	row("figure", "Weir", r.Baseline, "ratio", "target")
	row("---", "---", "---", "---", "---")
	for _, m := range r.Metrics {
		ratio := ""
		if m.compared() {
			ratio = number(m.score())
		}
		row(m.Name+", "+m.Unit, spread(m.Weir), spread(m.Baseline), ratio, m.target())
	}
	return b.String()
}

func (m *Metric) target() string {
	if m.Target == 0 {
		return ""
	}
	text := "≥ "
	if m.LowerIsBetter {
		text = "≤ "
	}
	text += strconv.FormatFloat(m.Target, 'f', -1, 64)
	if len(m.Baseline) > 0 {
		text += "×"
	}
	if m.missed() {
		text += ", **missed**"
	}
	return text
}

func spread(values []float64) string {
	if len(values) == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%s–%s)", number(Median(values)), number(slices.Min(values)), number(slices.Max(values)))
}

// number keeps three significant digits, or all digits of the integer part.
func number(v float64) string {
	if v >= 99.95 {
		return humanize.Comma(int64(math.Round(v)))
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}
