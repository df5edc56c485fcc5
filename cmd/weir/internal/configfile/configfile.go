// Package configfile reads the files that people write: the configuration of a server or an agent, and the definition of a group. A file
// means what it appears to mean, or is refused with its line.
package configfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxSize stops a wrong path, such as a log file or a device, from exhausting memory.
const maxSize = 1 << 20

// Entry is one setting.
type Entry struct {
	// Name is the key, in lower case and with hyphens for underscores.
	Name string
	// Values is empty for a key without a value.
	Values []string
	Line   int
}

// Read returns the entries of a configuration, which maps names to values or lists of values, in the order of the file. An error begins
// with PATH:LINE, or with PATH if it concerns no line.
func Read(path string) (entries []Entry, err error) {
	text, err := load(path)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	err = Parse(path, text, func(root *yaml.Node) (err error) {
		entries, err = entriesOf(root)
		return err
	})
	return entries, err
}

func load(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // nothing was written
	text, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if len(text) > maxSize {
		return nil, errors.New("larger than 1 MiB, so it is not a configuration file")
	}
	return text, err
}

func entriesOf(root *yaml.Node) (entries []Entry, err error) {
	fields, err := Field{Node: root}.Fields()
	if err != nil {
		return nil, err
	}
	lines := map[string]int{}
	for _, f := range fields {
		e := Entry{Name: strings.ReplaceAll(strings.ToLower(f.Name), "_", "-"), Line: f.Line}
		if first, repeated := lines[e.Name]; repeated {
			return nil, repeatedError(e.Line, e.Name, first)
		}
		lines[e.Name] = e.Line
		e.Values, err = values(f)
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func values(f Field) (all []string, err error) {
	items, err := f.Items()
	if err != nil { // one value
		items = []Field{f}
	}
	for _, item := range items {
		if IsNull(item.Node) {
			continue
		}
		value, err := item.Text()
		if err != nil {
			return nil, err
		}
		if value = strings.TrimSpace(value); value != "" {
			all = append(all, value)
		}
	}
	return all, nil
}
