package call

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// WhileWorking reports a long step on standard error until stop is called.
func (x *Call) WhileWorking(step string) (stop func()) {
	began, ticker, done := time.Now(), time.NewTicker(3*time.Second), make(chan struct{})
	go func() {
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				x.Remark("weir: %s (%s)", step, time.Since(began).Round(time.Second))
			}
		}
	}()
	return func() { done <- struct{}{} }
}

// Count returns a number with its noun, in the plural if it needs one.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.Itoa(n) + " " + noun + "s"
}

// UnlessZero formats a number, and returns "" for 0.
func UnlessZero(n uint64) string {
	if n == 0 {
		return ""
	}
	return Number(n)
}

// PrintFacts prints one label and value per line.
func (x *Call) PrintFacts(pairs [][2]string) error {
	g := show.NewGrid(pairs[0][0], show.Dash(pairs[0][1]))
	for _, p := range pairs[1:] {
		g.Add(p[0], p[1])
	}
	return x.Table(g, pairs[0][0]+"  "+show.Dash(pairs[0][1]))
}

// maxNoted is how many items of a list a note names.
const maxNoted = 20

// Abbreviate joins the first items of a list, and counts the rest.
func Abbreviate(items []string, separator string) string {
	if len(items) <= maxNoted {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(items[:maxNoted], separator), separator, len(items)-maxNoted)
}

// Collect returns up to limit rows, or all if limit is 0. more reports whether rows were left out.
func Collect[T any](rows iter.Seq2[T, error], limit int) (all []T, more bool, err error) {
	for row, err := range rows {
		if err != nil {
			return nil, false, err
		}
		if limit > 0 && len(all) == limit {
			return all, true, nil
		}
		all = append(all, row)
	}
	return all, false, nil
}

// Number formats an id or a count.
func Number(n uint64) string { return strconv.FormatUint(n, 10) }

// PresentFacts leaves out the facts without a value.
func PresentFacts(facts ...[2]string) [][2]string {
	return slices.DeleteFunc(facts, func(fact [2]string) bool { return fact[1] == "" })
}

// Progress prints text on standard error unless it repeats the previous line.
func (x *Call) Progress(printed *string, text string) {
	if text != *printed && !x.AsJSON() {
		x.Note("%s", text)
	}
	*printed = text
}

// PrintLines prints the lines, or the text none if there are none.
func (x *Call) PrintLines(lines []string, none string) error {
	if len(lines) == 0 {
		lines = []string{none}
	}
	for _, line := range lines {
		if err := x.PrintLine("%s", line); err != nil {
			return err
		}
	}
	return nil
}

// Remark is [Call.Note] for a hint or a progress report, which JSON output omits.
func (x *Call) Remark(format string, args ...any) {
	if !x.AsJSON() {
		x.Note(format, args...)
	}
}

// JSONOrLine prints the document as JSON, or else the formatted line.
func (x *Call) JSONOrLine(document any, format string, args ...any) error {
	if x.AsJSON() {
		return x.JSON(document)
	}
	return x.PrintLine(format, args...)
}

// JSONOrTable prints the document as JSON, or else the grid.
func (x *Call) JSONOrTable(document any, g *show.Grid, none string) error {
	if x.AsJSON() {
		return x.JSON(document)
	}
	return x.Table(g, none)
}

// PrintList is [Call.JSONOrTable] for rows that --limit may have truncated. key names them in the document.
func (x *Call) PrintList[Row any](key string, rows []Row, more bool, g *show.Grid, none string) error {
	defer x.LimitNote(more && !x.AsJSON(), len(rows))
	return x.JSONOrTable(map[string]any{key: rows, "more": more}, g, none)
}

// TableBelow prints an empty line and then a grid.
func (x *Call) TableBelow(g *show.Grid) error { return cmp.Or(x.PrintLine(""), x.Table(g, "")) }
