// Package keyformat writes and reads the bytes of encoded primary keys. Package dispatcher/keycode documents the format, and applies
// it to a source's columns. This part knows nothing of rows, so that a server can print a key without linking the replication runtime.
package keyformat

import (
	"encoding/binary"
	"fmt"
	"strings"
)

const (
	tagNull    = 0x05
	tagBool    = 0x10
	tagInteger = 0x20
	tagDecimal = 0x28
	tagFloat   = 0x30
	tagText    = 0x40
	tagBytes   = 0x48

	escape     = 0x00 // starts an escape inside text and bytes
	escapedNul = 0xFF // escape, escapedNul: a zero byte
	terminator = 0x01 // escape, terminator: the end; below escapedNul, so that a prefix sorts first

	signBit = 1 << 63
)

// AppendNull appends a column that is NULL.
func AppendNull(key []byte) []byte { return append(key, tagNull) }

// AppendBool appends a column whose text is true or false.
func AppendBool(key []byte, text string) ([]byte, error) {
	switch text {
	case "true":
		return append(key, tagBool, 1), nil
	case "false":
		return append(key, tagBool, 0), nil
	default:
		return nil, fmt.Errorf("%q is not true or false", text)
	}
}

// AppendInteger appends a column of an integer type.
func AppendInteger(key []byte, v int64) []byte {
	return binary.BigEndian.AppendUint64(append(key, tagInteger), uint64(v)^signBit)
}

// AppendText appends a column of a text type.
func AppendText(key []byte, text string) []byte { return appendEscaped(append(key, tagText), text) }

// AppendBytes appends a column of a binary type.
func AppendBytes(key []byte, raw string) []byte { return appendEscaped(append(key, tagBytes), raw) }

func appendEscaped(key []byte, text string) []byte {
	for {
		nul := strings.IndexByte(text, escape)
		if nul < 0 {
			return append(append(key, text...), escape, terminator)
		}
		key = append(append(key, text[:nul]...), escape, escapedNul)
		text = text[nul+1:]
	}
}
