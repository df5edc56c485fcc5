package configfile

import (
	"encoding/json"
	"encoding/json/jsontext"
	"strings"

	"go.yaml.in/yaml/v3"
)

// isJSON decides which library reads a file. YAML's lacks some of JSON's escapes, which Python and PHP write by default.
func isJSON(text string) bool { return json.Valid([]byte(text)) }

// parseJSON returns the nodes that YAML would have for a valid JSON document, or nil for null.
func parseJSON(text string) (*yaml.Node, error) {
	decoder := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowDuplicateNames(true)) // Fields reports those
	open, line, offset := []*yaml.Node{{}}, 1, int64(0)
	for len(open) > 1 || len(open[0].Content) == 0 {
		token, err := decoder.ReadToken()
		if err != nil {
			return nil, ErrorAt(line, "invalid JSON in or after this line: %v", err)
		}
		written := text[offset:decoder.InputOffset()]
		line, offset = line+strings.Count(written, "\n"), decoder.InputOffset()
		if err := checkVisible(line, written); err != nil {
			return nil, err
		}
		node, parent := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Line: line}, open[len(open)-1]
		switch token.Kind() { //nolint:exhaustive // the others are values
		case '}', ']':
			open = open[:len(open)-1]
			continue
		case '{':
			node.Kind, open = yaml.MappingNode, append(open, node)
		case '[':
			node.Kind, open = yaml.SequenceNode, append(open, node)
		case 'n':
			node.Tag = nullTag
		default:
			node.Value, node.Style = token.String(), yaml.DoubleQuotedStyle
		}
		parent.Content = append(parent.Content, node)
	}
	if root := open[0].Content[0]; !IsNull(root) {
		return root, nil
	}
	return nil, nil //nolint:nilnil // as for an empty file
}
