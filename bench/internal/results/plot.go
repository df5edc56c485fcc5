package results

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// The plot's layout in pixels. Its axis is logarithmic, from 2^minPower to 2^maxPower.
const (
	labelWidth, powerWidth, rowHeight, top = 420, 56, 20, 48
	minPower, maxPower                     = -3, 5
)

// Plot returns an SVG image of Weir's advantage in each compared metric, so that further right is always better.
func (r *Report) Plot() string {
	metrics := slices.DeleteFunc(slices.Clone(r.Metrics), func(m *Metric) bool { return !m.compared() })
	width, height := position(math.Inf(1))+30, top+len(metrics)*rowHeight+10
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%.0f" height="%d" font-family="sans-serif" font-size="12">`+"\n", width, height)
	fmt.Fprintf(&b, `<rect width="100%%" height="100%%" fill="#fff"/>`+"\n"+`<text x="10" y="18" font-weight="bold">Weir's advantage over %s`+
		`<tspan font-weight="normal"> (bar: median; line: range of rounds)</tspan></text>`+"\n", html.EscapeString(r.Baseline))
	for power := minPower; power <= maxPower; power++ {
		factor := math.Exp2(float64(power))
		fmt.Fprintf(&b, `<path d="M%.0f %dV%d" stroke="#ddd"/><text x="%[1]v" y="%[4]d" text-anchor="middle">%[5]g×</text>`+"\n",
			position(factor), top-4, height-8, top-9, factor)
	}
	for i, m := range metrics {
		m.plot(&b, top+i*rowHeight+rowHeight/2)
	}
	b.WriteString("</svg>\n")
	return b.String()
}

func (m *Metric) plot(b *strings.Builder, y int) {
	at := func(ratio float64) float64 {
		if m.LowerIsBetter {
			ratio = 1 / ratio
		}
		return position(ratio)
	}
	color := "#5a8edd"
	if at(m.score()) < position(1) {
		color = "#da726d"
	}
	baseline := Median(m.Baseline)
	fmt.Fprintf(b, `<text x="%d" y="%d" text-anchor="end">%s</text>`, labelWidth-10, y+4, html.EscapeString(m.Name))
	fmt.Fprintf(b, `<path d="M%.0f %dH%.0f" stroke="%s" stroke-width="12"/>`, position(1), y, at(m.score()), color)
	fmt.Fprintf(b, `<path d="M%.0f %dH%.0f" stroke="#000"/>`, at(slices.Min(m.Weir)/baseline), y, at(slices.Max(m.Weir)/baseline))
	b.WriteString("\n")
}

func position(factor float64) float64 {
	return labelWidth + powerWidth*(min(max(math.Log2(factor), minPower), maxPower)-minPower)
}
