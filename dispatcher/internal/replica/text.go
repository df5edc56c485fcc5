package replica

import (
	"unsafe"

	"github.com/weir-project/weir/internal/base/clip"
)

// Clip truncates a statement or a value for use in an error message.
func Clip(text string) string { return clip.Text(text, 120) }

// Excerpt truncates a database's message, which may quote a whole value.
func Excerpt(message string) string { return clip.Text(message, 500) }

// Bytes returns the bytes of a value, which can be hundreds of megabytes, without a copy. They must not be modified.
func Bytes(value string) []byte {
	if value == "" {
		return []byte{} // nil would be NULL
	}
	return unsafe.Slice(unsafe.StringData(value), len(value)) //nolint:gosec // drivers only read their arguments
}
