package replica

import (
	"strings"
	"unsafe"
)

// Clip truncates a statement or a value for use in an error message.
func Clip(text string) string { return truncate(text, 120) }

// Excerpt truncates a database's message, which may quote a whole value.
func Excerpt(message string) string { return truncate(message, 500) }

func truncate(text string, size int) string {
	if len(text) <= size {
		return text
	}
	return strings.ToValidUTF8(text[:size], "") + "..."
}

// Bytes returns the bytes of a value, which can be hundreds of megabytes, without a copy. They must not be modified.
func Bytes(value string) []byte {
	if value == "" {
		return []byte{} // nil would be NULL
	}
	return unsafe.Slice(unsafe.StringData(value), len(value)) //nolint:gosec // drivers only read their arguments
}
