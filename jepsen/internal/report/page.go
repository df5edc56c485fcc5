package report

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"strings"
)

//go:embed page.html many.html page.css page.js
var files embed.FS

// page is the template data of page.html.
type page struct {
	Title  string
	Style  template.CSS
	Script template.JS
	Run    *view
}

// Write renders a run.
func Write(w io.Writer, r *Run) error {
	v := newView(r)
	//nolint:gosec // both assets are embedded
	p := &page{Title: v.Name + ": " + v.Headline, Style: template.CSS(asset("page.css")), Script: template.JS(asset("page.js")), Run: v}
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
