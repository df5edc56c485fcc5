// Package configfile reads a configuration file: one YAML mapping from names to values or lists of values.
//
// Values stay text, so that YAML cannot turn the id 007 into a number or the name "no" into a boolean.
package configfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/weir-project/weir/internal/base/advice"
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

// Read returns the entries in the order of the file. An error begins with PATH:LINE, or with PATH if it concerns no line.
func Read(path string) ([]Entry, error) {
	text, err := load(path)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	// Text that was copied from a web page has no-break spaces, which YAML would make part of a value.
	entries, err := parse(bytes.ReplaceAll(text, []byte("\u00a0"), []byte(" ")))
	if err != nil {
		return nil, fmt.Errorf("%s:%w", path, err)
	}
	return entries, nil
}

func load(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // nothing was written
	text, err := io.ReadAll(io.LimitReader(transform.NewReader(file, unicode.BOMOverride(transform.Nop)), maxSize+1))
	if len(text) > maxSize {
		return nil, errors.New("larger than 1 MiB, so it is not a configuration file")
	}
	return text, err
}

func errorAt(line int, format string, args ...any) *advice.Error {
	return advice.Errorf("%d: %s", line, fmt.Sprintf(format, args...))
}

func parse(text []byte) (entries []Entry, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return entries, nil
		} else if err != nil {
			return nil, syntaxError(err)
		}
		switch root := document.Content[0]; {
		case root.Tag == "!!null":
		case root.Kind != yaml.MappingNode:
			return nil, errorAt(root.Line, "this is not a setting").
				Next("write one NAME: VALUE per line, with a space after the colon")
		case entries != nil:
			return nil, errorAt(document.Line, "a second YAML document begins").Next("remove the ---")
		default:
			entries, err = mapping(root)
			if err != nil {
				return nil, err
			}
		}
	}
}

// syntaxError adds the usual remedies to an error of the YAML library. That names a line only for some errors, and it can be the line
// before the mistake, or the start of the enclosing block.
func syntaxError(err error) error {
	problem := strings.TrimPrefix(err.Error(), "yaml: ")
	what := advice.Errorf(" invalid YAML: %s", problem)
	if rest, hasLine := strings.CutPrefix(problem, "line "); hasLine {
		line, cause, _ := strings.Cut(rest, ": ")
		what = advice.Errorf("%s: invalid YAML in or after this line: %s", line, cause)
	}
	return what.Next("save the file as UTF-8, write NAME: VALUE unindented, indent lists with spaces, and quote a value that begins with [ or *")
}

func mapping(root *yaml.Node) ([]Entry, error) {
	var entries []Entry
	lines := map[string]int{}
	for i := 0; i < len(root.Content); i += 2 {
		key := root.Content[i]
		e := Entry{Name: strings.ReplaceAll(strings.ToLower(key.Value), "_", "-"), Line: key.Line}
		if first, repeated := lines[e.Name]; repeated {
			return nil, errorAt(e.Line, "%s is already set in line %d", e.Name, first).Next("give several values as a list")
		}
		lines[e.Name] = e.Line
		var err error
		e.Values, err = values(e.Name, root.Content[i+1])
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func values(name string, node *yaml.Node) (all []string, err error) {
	items := []*yaml.Node{node}
	node = target(node)
	if node.Kind == yaml.SequenceNode {
		items = node.Content
	}
	for _, item := range items {
		item = target(item)
		switch value := strings.TrimSpace(item.Value); {
		case item.Kind != yaml.ScalarNode:
			return nil, errorAt(item.Line, "%s has nested settings", name).Next("give a value or a list of values")
		case !strings.HasPrefix(item.Tag, "!!"):
			return nil, errorAt(item.Line, "%s: YAML tags such as %s are not supported", name, item.Tag).Next("quote the value")
		case strings.ContainsAny(value, "“”‘’"): // they would become part of a path, and so name a new, empty data directory
			return nil, errorAt(item.Line, "%s: %s has typographic quotes", name, value).Next("use plain ones")
		case item.Tag != "!!null" && value != "":
			all = append(all, value)
		}
	}
	return all, nil
}

// target follows an alias.
func target(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}
