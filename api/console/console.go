// Package console serves the web console: static files that call the HTTP API from the browser.
//
// The files under web are served as written. docs/operate/console.md describes how to check and test them.
package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"time"
)

//go:embed web
var files embed.FS

// policy is the Content-Security-Policy. It allows only the console's own files and API. It also requires Trusted Types and
// defines none, so the browser rejects every assignment of a string as markup, and not even a bug can turn a user's text
// into HTML.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Handler serves the console at the root path. The caller authenticates requests and checks their Host and Origin.
func Handler() http.Handler {
	return http.HandlerFunc(serve)
}

func serve(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", policy)
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("X-Content-Type-Options", "nosniff")

	name := r.URL.Path
	if name == "/" {
		name = "/index.html"
	}
	content, err := files.ReadFile("web" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "the console's files support only GET and HEAD", http.StatusMethodNotAllowed)
		return
	}
	header.Set("Content-Type", contentType(name))
	// Browsers revalidate each file, so a page never mixes cached modules with those of an upgraded server.
	header.Set("Cache-Control", "no-cache")
	header.Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// contentType returns the type of one of the console's files. It does not use package mime, whose results depend on the
// host's configuration, because browsers refuse to run a module that has the wrong type.
func contentType(name string) string {
	switch path.Ext(name) {
	case ".html":
		return "text/html; charset=utf-8"
	case ".js", ".mjs":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	case "", ".ts", ".mts": // the licenses and the types of the libraries
		return "text/plain; charset=utf-8"
	default:
		return "application/octet-stream"
	}
}
