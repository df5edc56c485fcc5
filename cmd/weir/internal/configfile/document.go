package configfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/weir-project/weir/internal/base/advice"
)

// YAML gives a meaning to almost any slip: one space too many joins two items, and a pasted quote or an invisible character becomes part
// of a name. This file lets the library parse a document, and then compares each value with the text that it came from. A value is
// accepted only if it stands on one line, and has only the characters that a person sees there.

// Parse reads one YAML or JSON mapping, and passes it to interpret unless the file has none. Each error begins with NAME:LINE, or with
// NAME if the line is unknown. interpret must make its own with [ErrorAt].
func Parse(name string, raw []byte, interpret func(root *yaml.Node) error) error {
	root, err := document(raw)
	if err == nil && root != nil {
		err = interpret(root)
	}
	if err != nil {
		return fmt.Errorf("%s:%w", name, err)
	}
	return nil
}

// ErrorAt returns an error about a line of the file.
func ErrorAt(line int, format string, args ...any) *advice.Error {
	return advice.Errorf("%d: %s", line, fmt.Sprintf(format, args...))
}

func document(raw []byte) (root *yaml.Node, err error) {
	raw, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil {
		return nil, fmt.Errorf(" %w", err)
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(raw))
	var lines source
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, []rune(line))
		if !utf8.ValidString(line) || strings.ContainsRune(line, 0) {
			return nil, ErrorAt(len(lines), "this line is not UTF-8").Next("save the file as UTF-8")
		}
		if at := strings.IndexAny(line, "\u0085\u2028\u2029"); at >= 0 { // YAML would count it as a line break, unlike an editor
			return nil, hiddenError(len(lines), []rune(line[at:])[0])
		}
	}
	if isJSON(text) {
		root, err = parseJSON(text)
	} else {
		root, err = parseYAML(text, lines)
	}
	if root != nil && root.Kind != yaml.MappingNode {
		return nil, notASetting(root)
	}
	return root, err
}

func notASetting(root *yaml.Node) error {
	return ErrorAt(root.Line, "this is not a setting").Next("write one NAME: VALUE per line, with a space after the colon")
}

func parseYAML(text string, lines source) (root *yaml.Node, err error) {
	// Text from a web page has no-break spaces between its words. One within a value is refused below.
	decoder := yaml.NewDecoder(bytes.NewBufferString(strings.ReplaceAll(text, "\u00a0", " ")))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return root, nil
		} else if err != nil {
			return nil, syntaxError(err)
		}
		switch node := document.Content[0]; {
		case IsNull(node):
		case node.Kind != yaml.MappingNode:
			return nil, notASetting(node)
		case root != nil:
			return nil, ErrorAt(document.Line, "a second YAML document begins").Next("remove the ---, or give that document a file of its own")
		default:
			if err := lines.check(node); err != nil {
				return nil, err
			}
			root = node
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
	return what.Next("write NAME: VALUE unindented, indent lists with spaces, and quote a value that begins with [ or *")
}

// source has the lines of a file. The library counts columns in runes.
type source [][]rune

// check compares a node and all below it with their text.
func (s source) check(node *yaml.Node) error {
	if node.Style&yaml.TaggedStyle != 0 {
		return ErrorAt(node.Line, "YAML tags such as %s are not supported", node.Tag).Next("quote the value")
	}
	if node.Kind == yaml.ScalarNode && node.Value != "" {
		return s.checkScalar(node)
	}
	for _, child := range node.Content {
		if err := s.check(child); err != nil {
			return err
		}
	}
	return nil
}

// quoted matches a value in quotes.
var quoted = regexp.MustCompile(`^(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*'(?:[^']|$))`)

func (s source) checkScalar(node *yaml.Node) error {
	rest := s[node.Line-1][node.Column-1:]
	if node.Anchor != "" {
		rest = []rune(strings.TrimLeft(string(rest[len(node.Anchor)+1:]), " \t\u00a0"))
	}
	// An escape has at most ten characters. Looking no further keeps a long list on one line from taking quadratic time.
	length := utf8.RuneCountInString(node.Value)
	var written string
	var onOneLine bool
	if node.Style == 0 {
		written = string(rest[:min(len(rest), length)])
		onOneLine = strings.ReplaceAll(written, "\u00a0", " ") == node.Value
	} else {
		written = quoted.FindString(string(rest[:min(len(rest), 10*length+3)]))
		onOneLine = written != ""
		written = written[:strings.LastIndexAny(written, `"'`)+1]
	}
	switch {
	case !onOneLine:
		return ErrorAt(node.Line, "the value %.80q continues on the next line", node.Value).
			Next("check that line's indentation, and look for a missing comma or quote; write each value on one line")
	case node.Style == 0 && hasTypographicQuotes(written):
		return ErrorAt(node.Line, "%s has typographic quotes", written).Next(`use plain ones, or put "plain quotes" around it if they belong to the value`)
	default:
		return checkVisible(node.Line, written)
	}
}

// hasTypographicQuotes allows the apostrophe within a word.
func hasTypographicQuotes(value string) bool {
	return strings.ContainsAny(value, "“”„‟«»‹›‘‚") || strings.Trim(value, "’") != value
}
