package keycode

import (
	"fmt"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/keyformat"
)

// Encode returns the encoded key for the primary key columns, given in key order. It fails if a value is invalid for its
// declared type.
func Encode(cols []dispatcher.Column) (string, error) {
	key := make([]byte, 0, 16*len(cols))
	for _, c := range cols {
		var err error
		key, err = appendColumn(key, c)
		if err != nil {
			return "", fmt.Errorf("key column %s: %w", c.Name, err)
		}
	}
	return string(key), nil
}

func appendColumn(key []byte, c dispatcher.Column) ([]byte, error) {
	if c.Value.Kind == dispatcher.KindNull {
		return keyformat.AppendNull(key), nil
	}
	switch class := ClassOf(c.Type); class {
	case ClassBool:
		return keyformat.AppendBool(key, c.Value.Text)
	case ClassInteger:
		return appendInteger(key, c)
	case ClassDecimal:
		return keyformat.AppendDecimal(key, c.Value.Text)
	case ClassFloat:
		return keyformat.AppendFloat(key, c.Value.Text, singlePrecision(c.Type))
	case ClassBytes:
		return keyformat.AppendBytes(key, c.Value.Text), nil
	case ClassText:
		return keyformat.AppendText(key, c.Value.Text), nil
	default:
		return nil, fmt.Errorf("type %q has no encoding (class %s)", c.Type, class)
	}
}

func appendInteger(key []byte, c dispatcher.Column) ([]byte, error) {
	v, err := strconv.ParseInt(c.Value.Text, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%q is not a 64-bit integer, as type %s requires", c.Value.Text, c.Type)
	}
	return keyformat.AppendInteger(key, v), nil
}

// Describe formats a key as a tuple, for example (17,"a b"). A key prefix gives a shorter tuple and the empty key gives ().
// A malformed key is printed in hex after "invalid:".
func Describe(key string) string { return keyformat.Describe(key) }
