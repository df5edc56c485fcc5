package terminal

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Size returns the current size of the terminal behind w, or 80 by 24 if it is unknown.
func Size(w io.Writer) (columns, rows int) {
	if f, ok := w.(*os.File); ok {
		if size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err == nil && size.Col > 0 && size.Row > 0 {
			return int(size.Col), int(size.Row)
		}
	}
	return 80, 24
}

// Truncate shortens a line to at most width characters, and marks the cut with "~".
func Truncate(line string, width int) string {
	if runes := []rune(line); len(runes) > width {
		return string(runes[:max(width-1, 0)]) + "~"
	}
	return line
}
