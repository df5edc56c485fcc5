package fault

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
)

// logTail reads the lines that a process appends to its output file.
type logTail struct {
	path   string
	offset int64
}

// tailLog starts at the current end of the file.
func tailLog(path string) (*logTail, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read process output: %w", err)
	}
	return &logTail{path: path, offset: info.Size()}, nil
}

// next returns the lines completed since the previous call.
func (t *logTail) next() ([]byte, error) {
	file, err := os.Open(t.path)
	if err != nil {
		return nil, fmt.Errorf("read process output: %w", err)
	}
	defer file.Close() //nolint:errcheck // it was only read
	text, err := io.ReadAll(io.NewSectionReader(file, t.offset, math.MaxInt64-t.offset))
	if err != nil {
		return nil, fmt.Errorf("read process output: %w", err)
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	t.offset += int64(len(text))
	return text, nil
}

// await waits for a line that matches.
func (t *logTail) await(ctx context.Context, line *regexp.Regexp) error {
	return eventually(ctx, "a line in "+t.path, func(context.Context) error {
		lines, err := t.next()
		if err == nil && !line.Match(lines) {
			err = fmt.Errorf("none matches %q", line)
		}
		return err
	})
}
