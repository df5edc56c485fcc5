package configfile

import (
	"regexp"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/weir-project/weir/internal/base/advice"
)

const nullTag = "!!null"

// Field is a key of a mapping with its value, or an item of a list under the list's key. Its methods return errors for [Parse].
type Field struct {
	Name string
	Line int
	Node *yaml.Node
}

// IsNull reports whether a value is empty or null.
func IsNull(node *yaml.Node) bool { return node.Tag == nullTag }

// Fields returns the fields of a mapping in the order of the file.
func (f Field) Fields() ([]Field, error) {
	if f.Node.Kind != yaml.MappingNode {
		return nil, ErrorAt(f.Line, "%s is not a mapping", f.Name).Next("write it like {key: value}")
	}
	var fields []Field
	lines := map[string]int{}
	for i := 0; i < len(f.Node.Content); i += 2 {
		key := f.Node.Content[i]
		name := target(key).Value
		if first, repeated := lines[name]; repeated {
			return nil, repeatedError(key.Line, name, first)
		}
		lines[name] = key.Line
		fields = append(fields, Field{Name: name, Line: key.Line, Node: target(f.Node.Content[i+1])})
	}
	return fields, nil
}

func repeatedError(line int, name string, first int) error {
	return ErrorAt(line, "%s is already set in line %d", name, first).Next("keep one, or give several values as a list")
}

// Items returns the items of a list.
func (f Field) Items() (items []Field, err error) {
	if f.Node.Kind != yaml.SequenceNode {
		return nil, ErrorAt(f.Line, "%s is not a list", f.Name).Next("write it like [a, b], or begin each line with a hyphen and a space")
	}
	for _, item := range f.Node.Content {
		items = append(items, Field{Name: f.Name, Line: item.Line, Node: target(item)})
	}
	return items, nil
}

// Text returns a value as it is written, so that the name 007 is no number, and the name "no" no boolean.
func (f Field) Text() (string, error) {
	switch {
	case f.Node.Kind != yaml.ScalarNode:
		return "", ErrorAt(f.Node.Line, "%s has nested settings or lists", f.Name).Next("give a value, in quotes if it has a colon or a bracket")
	case IsNull(f.Node):
		return "", ErrorAt(f.Line, "%s has a value that is empty or null", f.Name).Next("remove it, or put it in quotes")
	default:
		return f.Node.Value, nil
	}
}

// Number returns a decimal integer.
func (f Field) Number() (uint32, error) {
	text, err := f.Text()
	if err != nil {
		return 0, err
	}
	if err := CheckInteger(text); err != nil {
		return 0, advice.Errorf("%d: %s: %w", f.Line, f.Name, err)
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, ErrorAt(f.Line, "%s: %s is not between 0 and 4294967295", f.Name, text)
	}
	return uint32(n), nil
}

// Bool returns a boolean, which may also be written as yes, no, on or off.
func (f Field) Bool() (value bool, err error) {
	text, err := f.Text()
	if err != nil {
		return false, err
	}
	if plain := (yaml.Node{Kind: yaml.ScalarNode, Value: text}); text == "" || plain.Decode(&value) != nil {
		return false, ErrorAt(f.Line, "%s: %q is neither true nor false", f.Name, text)
	}
	return value, nil
}

var decimal = regexp.MustCompile(`^(0|-?[1-9]\d*)$`)

// CheckInteger refuses the numbers that people and parsers read differently: 064 can be octal, and 1.024 can be a fraction.
func CheckInteger(text string) error {
	if !decimal.MatchString(text) {
		return advice.Errorf("%q is not a decimal integer", text).Next("write only digits, without a leading zero or a separator")
	}
	return nil
}

// target follows an alias.
func target(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}
