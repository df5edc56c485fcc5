package report

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
)

//go:embed page.html many.html page.css page.js
var files embed.FS

// page is the template data of page.html.
type page struct {
	Title  string
	Style  template.CSS
	Script template.JS
	Runs   []*view
	// Intro, Names and Comparison are the introduction, column names and rows of a comparison of runs.
	Intro      []string
	Names      []string
	Comparison []comparisonRow
}

// comparisonRow is one run's row in a comparison.
type comparisonRow struct {
	Run     *view
	Values  []string
	Margins template.HTML
}

// Write renders one run, or a comparison of several with a title and introductory text.
func Write(w io.Writer, title string, intro []string, runs ...*Run) error {
	//nolint:gosec // both assets are embedded
	p := &page{Title: title, Intro: intro, Style: template.CSS(asset("page.css")), Script: template.JS(asset("page.js"))}
	for i, r := range runs {
		p.Runs = append(p.Runs, newView(r, fmt.Sprintf("run%d", i+1)))
	}
	if len(runs) > 1 {
		p.compare()
	}
	if title == "" {
		p.Title = p.Runs[0].Name + ": " + p.Runs[0].Headline
	}
	return render(w, "page", p)
}

// render fills a template with the embedded style and script.
func render(w io.Writer, name string, p any) error {
	t, err := template.ParseFS(files, "page.html", "many.html")
	if err != nil {
		return fmt.Errorf("read page template: %w", err)
	}
	if err := t.ExecuteTemplate(w, name, p); err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}

// asset returns an embedded, and therefore trusted, file.
func asset(name string) string {
	raw, err := files.ReadFile(name)
	if err != nil {
		panic("embedded file is missing: " + err.Error())
	}
	return strings.TrimSpace(string(raw))
}

// compare puts the facts of all runs into one table, and their margins onto one scale.
func (p *page) compare() {
	low, high := 0, 1
	for _, r := range p.Runs {
		low, high = reach(r.histogram, low, high)
		for _, f := range r.Facts {
			if !slices.Contains(p.Names, f.Name) {
				p.Names = append(p.Names, f.Name)
			}
		}
	}
	for _, r := range p.Runs {
		row := comparisonRow{Run: r, Margins: drawHistogram(r.histogram, low, high)}
		for _, name := range p.Names {
			row.Values = append(row.Values, r.fact(name))
		}
		p.Comparison = append(p.Comparison, row)
	}
}
