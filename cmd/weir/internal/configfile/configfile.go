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
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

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
	entries, err := parse(text)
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
	text, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if len(text) > maxSize {
		return nil, errors.New("larger than 1 MiB, so it is not a configuration file")
	}
	return text, err
}

func errorAt(line int, format string, args ...any) *advice.Error {
	return advice.Errorf("%d: %s", line, fmt.Sprintf(format, args...))
}

func parse(text []byte) ([]Entry, error) {
	if !bytes.HasPrefix(text, []byte{0xff, 0xfe}) && !bytes.HasPrefix(text, []byte{0xfe, 0xff}) { // the library decodes UTF-16
		if err := checkUTF8(text); err != nil {
			return nil, err
		}
		text = bytes.ReplaceAll(text, []byte("\u00a0"), []byte(" ")) // text copied from a web page has no-break spaces
	}
	return parseDocuments(text)
}

func parseDocuments(text []byte) (entries []Entry, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return entries, nil
		} else if err != nil {
			return nil, syntaxError(text, err)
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

// checkUTF8 rejects invalid UTF-8 and control characters. The YAML library would reject them too, but without a line
// number.
func checkUTF8(text []byte) error {
	for i, line := range bytes.Split(text, []byte("\n")) {
		if !utf8.Valid(line) || bytes.ContainsFunc(line, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
			return errorAt(i+1, "not UTF-8 text").Next("save the file as UTF-8, without control characters")
		}
	}
	return nil
}

var libraryPrefix = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)

// syntaxError adds a line number and the usual remedies to an error of the YAML library. The library may name the start of
// the enclosing block, or no line at all. syntaxError therefore parses longer and longer prefixes of the text, and reports
// the first line with which the same error occurs.
func syntaxError(text []byte, err error) error {
	line, lines := 1, bytes.SplitAfter(text, []byte("\n"))
	if match := libraryPrefix.FindStringSubmatch(err.Error()); match != nil && match[1] != "" {
		line, _ = strconv.Atoi(match[1]) // the pattern matches only digits
	}
	const searched = 200 // each attempt parses from the start
	for n := line; n <= min(len(lines), line+searched); n++ {
		if e := yaml.Unmarshal(bytes.Join(lines[:n], nil), new(yaml.Node)); e != nil && e.Error() == err.Error() {
			line = n
			break
		}
	}
	return errorAt(line, "invalid YAML: %s", libraryPrefix.ReplaceAllString(err.Error(), "")).
		Next("write NAME: VALUE unindented, indent lists with spaces, and quote a value that begins with [ or *")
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
		case strings.ContainsAny(value, "“”‘’"):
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
