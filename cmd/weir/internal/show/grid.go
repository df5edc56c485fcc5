package show

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// Grid is a text table: aligned columns, two spaces apart, no colours, no lines.
type Grid struct {
	head []string
	rows [][]string
}

// NewGrid returns a table with the given column headers.
func NewGrid(head ...string) *Grid { return &Grid{head: printable(head)} }

// Add adds a row; an empty cell shows as -.
func (g *Grid) Add(cells ...string) { g.rows = append(g.rows, printable(cells)) }

// AddColumnIfUsed appends a column for a setting that most clusters do not use, unless all its cells are empty.
func (g *Grid) AddColumnIfUsed(head string, cell func(row int) string) {
	cells := make([]string, len(g.rows))
	for i := range cells {
		cells[i] = cell(i)
	}
	if !slices.ContainsFunc(cells, func(text string) bool { return text != "" }) {
		return
	}
	g.head = append(g.head, head)
	for i, text := range printable(cells) {
		g.rows[i] = append(g.rows[i], text)
	}
}

// Print writes the table, or the text none if it has no rows.
func (g *Grid) Print(w io.Writer, none string) error {
	if len(g.rows) == 0 {
		_, err := fmt.Fprintln(w, terminal.Escape(none))
		return err
	}
	buffered := bufio.NewWriter(w) // tabwriter writes each cell separately, which takes seconds for 100,000 rows
	tw := tabwriter.NewWriter(buffered, 0, 0, 2, ' ', 0)
	for _, row := range append([][]string{g.head}, g.rows...) {
		// The last column needs no padding: no line ends in spaces.
		if _, err := fmt.Fprintln(tw, strings.Join(row, "\t")); err != nil {
			return err
		}
	}
	return cmp.Or(tw.Flush(), buffered.Flush())
}

// printable escapes cells before they are measured, so that columns stay aligned.
func printable(cells []string) []string {
	return Rows(cells, func(cell string) string { return Dash(terminal.Escape(cell)) })
}
