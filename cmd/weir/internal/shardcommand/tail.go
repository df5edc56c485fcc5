package shardcommand

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/internal/base/redact"
)

const (
	// A failure shows at most maxLines lines and maxShown bytes, so that those of a check and its command fit into a report together.
	maxLines, maxShown = 5, 380
	// maxLine is how much of a line's beginning is kept. It is far more than is shown, because a secret is recognized by its context.
	maxLine = 4 << 10
)

var colorSequence = regexp.MustCompile("\x1b\\[[0-9;]*m")

// tail keeps the last lines that are written to it. It is safe for concurrent use.
type tail struct {
	mu      sync.Mutex
	lines   [][]byte // complete and not blank
	current []byte
}

// Write implements io.Writer.
func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for part := range bytes.Lines(p) {
		t.current = append(t.current, part[:min(len(part), maxLine-len(t.current))]...)
		if part[len(part)-1] != '\n' {
			break
		}
		if len(bytes.TrimSpace(t.current)) > 0 {
			t.lines = append(t.lines[max(0, len(t.lines)-maxLines+1):], t.current)
		}
		t.current = nil
	}
	return len(p), nil
}

// String returns the last lines as one line of printable text. It removes secrets, because the cluster stores the text.
func (t *tail) String() string {
	t.mu.Lock()
	lines := append(slices.Clone(t.lines), slices.Clone(t.current))
	t.mu.Unlock()
	var shown []string
	room := maxShown
	for _, raw := range slices.Backward(lines) {
		line := printable(raw)
		if line == "" {
			continue
		}
		if len(shown) == maxLines || len(line) > room {
			break
		}
		shown, room = append(shown, line), room-len(line)-len(" | ")
	}
	slices.Reverse(shown)
	return strings.Join(shown, " | ")
}

func printable(raw []byte) string {
	if len(raw) == maxLine { // its last word may be the first half of a URI, whose password would not be recognized
		raw = append(slices.Clip(raw[:bytes.LastIndexByte(raw, ' ')+1]), "..."...)
	}
	line := strings.TrimSpace(colorSequence.ReplaceAllString(string(raw), ""))
	line = terminal.Escape(redact.Text(line))
	if len(line) > maxShown {
		line = strings.ToValidUTF8(line[:maxShown-len("...")], "") + "..."
	}
	return line
}

// appendTo adds the lines to an error, after a caption.
func (t *tail) appendTo(err error, caption string) error {
	if text := t.String(); err != nil && text != "" {
		return fmt.Errorf("%w; %s: %s", err, caption, text)
	}
	return err
}
