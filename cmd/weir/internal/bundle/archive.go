// Package bundle writes the archive of `weir debug bundle`, which users attach to bug reports. [Archive.Add] is the only
// way to add a file, and it always removes secrets.
package bundle

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/internal/base/redact"
)

// MaxFile bounds each file that is read into a bundle.
const MaxFile = 16 << 20

// directory is the archive's only top-level entry.
const directory = "weir-debug/"

// Archive is a gzip-compressed tar file.
type Archive struct {
	compressed *gzip.Writer
	files      *tar.Writer
	created    time.Time
	err        error // of the first write that failed
}

// New starts an archive whose files have the given time.
func New(w io.Writer, created time.Time) *Archive {
	compressed := gzip.NewWriter(w)
	return &Archive{compressed: compressed, files: tar.NewWriter(compressed), created: created}
}

// Add writes a text file without its secrets. Close reports a failure.
func (a *Archive) Add(name, text string) {
	if strings.Contains(text, "PRIVATE KEY-----") {
		text = redact.Placeholder + ": the file holds a private key\n"
	}
	text = redactFile(text)
	if strings.HasPrefix(text, "{") {
		text = terminal.EscapeJSON(text)
	} else {
		text = terminal.EscapeLines(text)
	}
	if a.err == nil {
		a.err = a.files.WriteHeader(&tar.Header{Name: directory + name, Mode: 0o600, Size: int64(len(text)), ModTime: a.created})
	}
	if a.err == nil {
		_, a.err = io.WriteString(a.files, text)
	}
}

// Close completes the archive, and leaves the underlying writer open.
func (a *Archive) Close() error {
	if a.err != nil {
		return a.err
	}
	return errors.Join(a.files.Close(), a.compressed.Close())
}
