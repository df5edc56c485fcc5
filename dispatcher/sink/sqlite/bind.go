package sqlite

import (
	"fmt"
	"math"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// notANumber is the stored form of NaN, which SQLite would otherwise turn into NULL.
const notANumber = "NaN"

func bindAll(cols []dispatcher.Column) (args []any, err error) {
	args = make([]any, len(cols))
	for i := range cols {
		args[i], err = bind(cols[i])
		if err != nil {
			return nil, err
		}
	}
	return args, nil
}

// bind converts a column's value to a driver argument.
func bind(c dispatcher.Column) (any, error) {
	if c.Value.Kind == dispatcher.KindNull {
		return nil, nil
	}
	switch keycode.ClassOf(c.Type) {
	case keycode.ClassInteger:
		v, err := strconv.ParseInt(c.Value.Text, 10, 64)
		if err != nil {
			return nil, replica.Unsupported(&c, "a 64-bit integer")
		}
		return v, nil
	case keycode.ClassFloat:
		v, err := strconv.ParseFloat(c.Value.Text, 64)
		if err != nil {
			return nil, replica.Unsupported(&c, "a 64-bit floating-point number")
		}
		if math.IsNaN(v) {
			return notANumber, nil
		}
		return v, nil
	case keycode.ClassBool:
		switch c.Value.Text {
		case "true":
			return int64(1), nil
		case "false":
			return int64(0), nil
		}
		return nil, replica.Unsupported(&c, "true or false")
	case keycode.ClassBytes:
		return replica.Bytes(c.Value.Text), nil
	case keycode.ClassDecimal, keycode.ClassText:
		return c.Value.Text, nil
	default:
		return nil, replica.Unsupported(&c, "of a known type")
	}
}

// unbind converts a stored value back to the source's representation.
func unbind(declared string, stored any) (dispatcher.Value, error) {
	class := keycode.ClassOf(declared)
	switch v := stored.(type) {
	case nil:
		return dispatcher.Value{Kind: dispatcher.KindNull}, nil
	case int64:
		if class == keycode.ClassBool {
			return dispatcher.Value{Kind: dispatcher.KindBool, Text: strconv.FormatBool(v != 0)}, nil
		}
		return dispatcher.Value{Kind: dispatcher.KindNumber, Text: strconv.FormatInt(v, 10)}, nil
	case float64:
		return dispatcher.Value{Kind: dispatcher.KindNumber, Text: strconv.FormatFloat(v, 'g', -1, 64)}, nil
	case string:
		if class == keycode.ClassText {
			return dispatcher.Value{Kind: dispatcher.KindText, Text: v}, nil
		}
		return dispatcher.Value{Kind: dispatcher.KindNumber, Text: v}, nil
	case []byte:
		return dispatcher.Value{Kind: dispatcher.KindBytes, Text: string(v)}, nil
	default:
		return dispatcher.Value{}, fmt.Errorf("stored value of type %T cannot be read back as %s", stored, declared)
	}
}
