package keyformat

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
)

// canonicalNaN represents every NaN in keys. It sorts above +Inf, as in the databases that allow NaN in a key.
const canonicalNaN = 0x7FF8000000000001

// AppendFloat appends the IEEE 754 bits in an order-preserving form: it flips all bits of a negative number and the sign bit
// of any other. -0 encodes as 0, because a unique key treats them as equal.
func AppendFloat(key []byte, text string, single bool) ([]byte, error) {
	v, err := parseFloat(text, single)
	if err != nil {
		return nil, err
	}
	return binary.BigEndian.AppendUint64(append(key, tagFloat), floatOrder(v)), nil
}

func parseFloat(text string, single bool) (float64, error) {
	bits := 64
	if single {
		bits = 32
	}
	v, err := strconv.ParseFloat(text, bits)
	if err != nil {
		return 0, fmt.Errorf("%q is not a %d-bit floating-point number", text, bits)
	}
	return v, nil
}

func floatOrder(v float64) uint64 {
	switch {
	case math.IsNaN(v):
		return canonicalNaN | signBit
	case v < 0:
		return ^math.Float64bits(v)
	default: // includes -0, whose sign bit is already set, so it encodes as 0
		return math.Float64bits(v) | signBit
	}
}

func floatFromOrder(order uint64) float64 {
	if order&signBit != 0 {
		return math.Float64frombits(order &^ signBit)
	}
	return math.Float64frombits(^order)
}
