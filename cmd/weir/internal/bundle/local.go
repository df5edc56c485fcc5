package bundle

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/weir-project/weir/cmd/weir/internal/configfile"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/redact"
)

// Tail returns the last whole lines of a log, up to MaxFile bytes.
func Tail(log io.Reader) (string, error) {
	var tail bytes.Buffer
	truncated := false
	for {
		_, err := io.CopyN(&tail, log, MaxFile)
		if excess := tail.Len() - MaxFile; excess > 0 {
			tail.Next(excess)
			truncated = true
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", err
		}
	}
	if truncated { // the first line may begin in the middle of a secret
		_, _ = tail.ReadString('\n') // without a newline, nothing is left
	}
	return tail.String(), nil
}

// Settings returns the lines of a configuration or environment file that set one of Weir's own settings, for which known
// returns true. Comments and all other lines are left out, because a password in them can have any name or none.
func Settings(path string, known func(name string) bool) (string, error) {
	if strings.HasSuffix(path, ".env") {
		return variables(path, known)
	}
	entries, err := configfile.Read(path)
	if err != nil { // the parser's message may quote the file
		if _, err := os.Stat(path); err != nil {
			return "", err
		}
		return "", advice.Errorf("%s is not a readable configuration file", path).Next("check it with --print-config")
	}
	var out strings.Builder
	for _, e := range entries {
		if known(e.Name) {
			fmt.Fprintf(&out, "%s: %q\n", e.Name, strings.Join(e.Values, ", "))
		} else {
			fmt.Fprintf(&out, "# line %d: %s\n", e.Line, redact.Placeholder)
		}
	}
	return out.String(), nil
}

func variables(path string, known func(name string) bool) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := Tail(f)
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: path, Err: err}
	}
	var out strings.Builder
	for i, line := range strings.Split(text, "\n") {
		name, _, assigns := strings.Cut(line, "=")
		switch {
		case assigns && known(name):
			fmt.Fprintln(&out, line)
		case strings.TrimSpace(line) != "":
			fmt.Fprintf(&out, "# line %d: %s\n", i+1, redact.Placeholder)
		}
	}
	return out.String(), nil
}
