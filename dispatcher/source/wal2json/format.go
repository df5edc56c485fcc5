package wal2json

import (
	"bytes"
	"errors"
)

// trim removes white space around a line, and a byte order mark, which concatenated files can have on any line.
func trim(text []byte) []byte { return bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\uFEFF"))) }

// otherFormat names the format of a line that cannot be read, or returns nil if it is unknown.
func otherFormat(text []byte) error {
	starts := func(prefix string) bool { return bytes.HasPrefix(text, []byte(prefix)) }
	switch {
	case starts("\xff\xfe"), starts("\xfe\xff"), starts("{\x00"), starts("\x00{"):
		return errors.New("the file is UTF-16 and must be converted to UTF-8")
	case starts("\x1f\x8b"):
		return errors.New("the file is compressed with gzip, so its name must end in .gz")
	case bytes.Contains(text, []byte(`"change":`)):
		return errors.New("it is wal2json format version 1 (the plug-in needs format-version=2)")
	case string(text) == "{":
		return errors.New("it is pretty-printed JSON or wal2json format version 1 (format-version=2 writes one object per line)")
	default:
		return nil
	}
}
