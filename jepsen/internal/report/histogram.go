package report

import (
	"fmt"
	"html/template"
	"math"
	"strings"

	"github.com/weir-project/weir/jepsen/internal/checker"
)

// nearZero is the smallest duration that a histogram distinguishes from zero.
const nearZero = 1_000_000

// drawHistogram renders a logarithmic histogram as SVG, with negative values (overlaps) on the left. It covers at least columns
// low to high.
func drawHistogram(s checker.Histogram, low, high int) template.HTML {
	const height, top, bottom = 96, 14, 20
	columns := map[int]int64{}
	most := int64(1)
	for _, step := range s.Buckets() {
		at := column(checker.BucketBound(step))
		columns[at] += s[step]
		most = max(most, columns[at])
	}
	low, high = reach(s, low, high)
	room := min(14, 1000/float64(high-low)) // pixels per column; the drawing must fit the page
	width := float64(high-low)*room + 60
	var b strings.Builder
	fmt.Fprintf(&b, `<svg class="spread" role="img" aria-label="distribution, in words: %s" width="%.0f" height="%d" viewBox="0 0 %.0f %d">`,
		inWords(s), width, height, width, height)
	place := func(at int) float64 { return 10 + float64(at-low)*room }
	for at := low; at <= high; at++ {
		if text, tick := tickOf(at); tick {
			class := ""
			if at == 0 {
				class = ` class="zero"`
			}
			fmt.Fprintf(&b, `<line%s x1="%.1f" x2="%.1f" y1="%d" y2="%d"/><text x="%.1f" y="%d">%s</text>`, class, place(at), place(at), top,
				height-bottom+4, place(at)-4, height-4, text)
		}
		if n := columns[at]; n > 0 {
			tall := math.Max(2, float64(n)/float64(most)*(height-bottom-top))
			class := ""
			if at < 0 {
				class = ` class="overlap"`
			}
			fmt.Fprintf(&b, `<rect%s x="%.1f" y="%.1f" width="%.1f" height="%.1f"><title>%s</title></rect>`, class, place(at)+1,
				float64(height-bottom)-tall, room-2, tall, grouped(n))
			if n == most {
				fmt.Fprintf(&b, `<text x="%.1f" y="%d">%s</text>`, place(at), top-4, grouped(n))
			}
		}
	}
	b.WriteString(`</svg>`)
	return template.HTML(b.String()) //nolint:gosec // it consists of numbers and fixed words
}

// reach widens a column range to cover a histogram.
func reach(s checker.Histogram, low, high int) (int, int) {
	for _, step := range s.Buckets() {
		at := column(checker.BucketBound(step))
		low, high = min(low, at), max(high, at+1)
	}
	return low, high
}

// column maps a duration to a column, with four columns per doubling from nearZero.
func column(ns int64) int {
	switch {
	case ns <= -nearZero:
		return -column(-ns) - 1
	case ns < 0:
		return -1
	case ns < nearZero:
		return 0
	}
	return 1 + int(math.Floor(4*math.Log2(float64(ns)/nearZero)+1e-9))
}

// tickOf returns the label of a column that is at zero or at a power of ten.
func tickOf(at int) (text string, tick bool) {
	if at == 0 {
		return "0", true
	}
	for ns := int64(10 * nearZero); ns <= 1_000_000_000_000; ns *= 10 {
		switch at {
		case column(ns):
			return duration(ns), true
		case -column(ns): // on the negative side, that value is at the column's left edge
			return "−" + duration(ns), true
		}
	}
	return "", false
}

func inWords(s checker.Histogram) string {
	total, overlaps := int64(0), int64(0)
	for step, n := range s {
		total += n
		if step < 0 {
			overlaps += n
		}
	}
	steps := s.Buckets()
	if len(steps) == 0 {
		return "nothing"
	}
	return fmt.Sprintf("%s values, %s below zero, minimum about %s, maximum about %s", grouped(total), grouped(overlaps),
		duration(checker.BucketBound(steps[0])), duration(checker.BucketBound(steps[len(steps)-1])))
}
