package changelog

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weir-project/weir/dispatcher"
)

func TestValuesArriveWithoutLoss(t *testing.T) {
	for _, c := range []struct {
		declared, raw string
		want          dispatcher.Value
	}{
		{"bigint", "9007199254740993", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "9007199254740993"}},
		{"bigint", "-9223372036854775808", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "-9223372036854775808"}},
		{"numeric(12,2)", "6.00", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "6.00"}},
		{
			"numeric", "123456789012345678901234567890.10", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "123456789012345678901234567890.10"},
		},
		{"numeric", `"6.00"`, dispatcher.Value{Kind: dispatcher.KindNumber, Text: "6.00"}},
		{"double precision", "1e-300", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "1e-300"}},
		{"text", `"a\"\\\n\u00e9\ud83d\ude00"`, dispatcher.Value{Kind: dispatcher.KindText, Text: "a\"\\\né😀"}},
		{"text", `"\ufffd"`, dispatcher.Value{Kind: dispatcher.KindText, Text: "\uFFFD"}},
		{"text", `""`, dispatcher.Value{Kind: dispatcher.KindText}},
		{"text", "null", dispatcher.Value{Kind: dispatcher.KindNull}},
		{"boolean", "true", dispatcher.Value{Kind: dispatcher.KindBool, Text: "true"}},
		{"boolean", `"f"`, dispatcher.Value{Kind: dispatcher.KindBool, Text: "false"}},
		{"bytea", `"\\xcafe00"`, dispatcher.Value{Kind: dispatcher.KindBytes, Text: "\xca\xfe\x00"}},
		{"bytea", `"cafe00"`, dispatcher.Value{Kind: dispatcher.KindBytes, Text: "\xca\xfe\x00"}},
		{
			"timestamp with time zone", `"2026-12-01 13:10:18.349895+00"`,
			dispatcher.Value{Kind: dispatcher.KindText, Text: "2026-12-01 13:10:18.349895+00"},
		},
		{"integer[]", `"{1,2}"`, dispatcher.Value{Kind: dispatcher.KindText, Text: "{1,2}"}},
		{"jsonb", `"{\"a\": 1.0}"`, dispatcher.Value{Kind: dispatcher.KindText, Text: `{"a": 1.0}`}},
	} {
		got, err := decodeValue(c.declared, []byte(c.raw))
		require.NoError(t, err, c.raw)
		require.Equal(t, c.want, got, c.raw)
	}
}

func TestEveryIntegerArrivesExactly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := strconv.FormatInt(rapid.Int64().Draw(t, "v"), 10)
		cols, err := DecodeColumns([]byte(`[{"name":"id","type":"bigint","value":` + v + "}]"))
		require.NoError(t, err)
		require.Equal(t, v, cols[0].Value.Text)
	})
}

func TestPrintedValuesAreThoseOfTheLog(t *testing.T) {
	for _, c := range []struct {
		declared, printed string
		want              dispatcher.Value
	}{
		{"bigint", "-7", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "-7"}},
		{"numeric(12,2)", "6.00", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "6.00"}},
		{"numeric", "NaN", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "NaN"}},
		{"double precision", "-Infinity", dispatcher.Value{Kind: dispatcher.KindNumber, Text: "-Infinity"}},
		{"text", "NaN", dispatcher.Value{Kind: dispatcher.KindText, Text: "NaN"}},
		{"boolean", "t", dispatcher.Value{Kind: dispatcher.KindBool, Text: "true"}},
		{"bytea", `\xcafe00`, dispatcher.Value{Kind: dispatcher.KindBytes, Text: "\xca\xfe\x00"}},
	} {
		got, err := PrintedValue(c.declared, c.printed)
		require.NoError(t, err, c.printed)
		require.Equal(t, c.want, got, "%s %s", c.declared, c.printed)
	}
}
