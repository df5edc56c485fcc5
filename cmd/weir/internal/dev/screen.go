package dev

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// screen prints permanent lines and, on a terminal, a live view below them. It is safe for concurrent use.
type screen struct {
	w        io.Writer
	terminal bool

	mu   sync.Mutex // guards the fields below
	view []string   // as drawn
	err  error      // first write error
}

// ANSI escape sequences. Wrapping is disabled in the view, because erase assumes one row per line.
const (
	eraseDown = "\x1b[J"
	noWrap    = "\x1b[?7l"
	wrap      = "\x1b[?7h"
)

func newScreen(w io.Writer, terminal bool) *screen { return &screen{w: w, terminal: terminal} }

// line prints a permanent line above the view.
func (s *screen) line(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	view := s.view
	s.write(s.erase() + terminal.Sprintf(format, args...) + "\n")
	s.show(view)
}

// grid prints a permanent table.
func (s *screen) grid(g *show.Grid, none string) {
	var b bytes.Buffer
	if err := g.Print(&b, none); err != nil { // writing to a buffer cannot fail
		return
	}
	s.line("%s", terminal.Lines(strings.TrimRight(b.String(), "\n")))
}

// draw replaces the view; on anything but a terminal it does nothing.
func (s *screen) draw(lines []string) {
	if !s.terminal {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write(s.erase())
	s.show(lines)
}

// settle makes the current view permanent.
func (s *screen) settle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = nil
}

func (s *screen) erase() string {
	if len(s.view) == 0 {
		return ""
	}
	up := fmt.Sprintf("\x1b[%dA\r", len(s.view))
	s.view = nil
	return up + eraseDown
}

// room is the space for the view. The last row is the cursor's: a taller view would scroll, and lines that have left the
// screen cannot be erased.
func (s *screen) room() (columns, rows int) {
	columns, rows = terminal.Size(s.w)
	return columns, rows - 1
}

// show draws a view, clipped to the terminal's current size.
func (s *screen) show(lines []string) {
	columns, rows := s.room()
	s.view = nil
	for _, line := range lines[:min(len(lines), rows)] {
		s.view = append(s.view, terminal.Truncate(terminal.Escape(line), columns))
	}
	if len(s.view) > 0 {
		s.write(noWrap + strings.Join(s.view, "\n") + "\n" + wrap)
	}
}

func (s *screen) write(text string) {
	if text == "" {
		return
	}
	if _, err := io.WriteString(s.w, text); err != nil && s.err == nil {
		s.err = err
	}
}

// failed returns the first write error.
func (s *screen) failed() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}
