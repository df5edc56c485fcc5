package bundle

import (
	"encoding/json"
	"strings"

	"github.com/weir-project/weir/internal/base/redact"
)

// redactFile removes the secrets from a JSON document, from JSON records, or from plain text.
func redactFile(text string) string {
	if document, ok := redactJSON(text, "  "); ok {
		return document
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		record, ok := redactJSON(line, "")
		if !ok {
			record = redact.Text(line)
		}
		out.WriteString(record)
	}
	return out.String()
}

// redactJSON returns false unless text is one JSON object.
func redactJSON(text, indent string) (string, bool) {
	if !strings.HasPrefix(text, "{") || !json.Valid([]byte(text)) {
		return "", false
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber() // tokens do not fit into a float64
	var value any
	if decoder.Decode(&value) != nil {
		return "", false
	}
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	err := encoder.Encode(redactValue(value))
	return out.String(), err == nil
}

func redactValue(value any) any {
	switch v := value.(type) {
	case string:
		return redact.Text(v)
	case []any:
		for i := range v {
			v[i] = redactValue(v[i])
		}
	case map[string]any:
		for name := range v {
			if redact.IsSecretName(name) {
				v[name] = redact.Placeholder
			} else {
				v[name] = redactValue(v[name])
			}
		}
	}
	return value
}
