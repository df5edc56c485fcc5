// Package clip shortens text for messages and records.
package clip

import "strings"

const ellipsis = "..."

// Text returns at most limit bytes, which end in an ellipsis if the text was longer. It removes invalid UTF-8, such as half a character,
// because protobuf cannot encode a message that contains any.
func Text(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit-len(ellipsis)] + ellipsis
	}
	return strings.ToValidUTF8(text, "")
}
