package keycode

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/testing/testflag"
)

const null = "\x00null"

func column(declared, text string) dispatcher.Column {
	v := dispatcher.Value{Kind: dispatcher.KindText, Text: text}
	if text == null {
		v = dispatcher.Value{Kind: dispatcher.KindNull}
	}
	return dispatcher.Column{Name: "k", Type: declared, Value: v}
}

func encode(t require.TestingT, types, texts []string) string {
	cols := make([]dispatcher.Column, len(texts))
	for i, text := range texts {
		cols[i] = column(types[i], text)
	}
	key, err := Encode(cols)
	require.NoError(t, err)
	return key
}

type goldenLine struct {
	Types  []string  `json:"types"`
	Values []*string `json:"values"`
	Key    string    `json:"key"`
	Text   string    `json:"text"`
}

// TestGolden pins every byte of the format. A line that differs means that stored spans and fence rows would be
// misread: the encoder has to change back, not the file.
func TestGolden(t *testing.T) {
	path := filepath.Join("testdata", "golden.txt")
	f, err := os.Open(path)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	var out strings.Builder
	lines := 0
	for s := bufio.NewScanner(f); s.Scan(); {
		if s.Text() == "" || s.Text()[0] == '#' {
			out.WriteString(s.Text() + "\n")
			continue
		}
		lines++
		var g goldenLine
		require.NoError(t, json.Unmarshal(s.Bytes(), &g), s.Text())
		cols := make([]dispatcher.Column, len(g.Values))
		for i, v := range g.Values {
			cols[i] = column(g.Types[i], null)
			if v != nil {
				cols[i] = column(g.Types[i], *v)
			}
			if v != nil && ClassOf(g.Types[i]) == ClassBytes {
				raw, err := hex.DecodeString(*v)
				require.NoError(t, err)
				cols[i] = column(g.Types[i], string(raw))
			}
		}
		key, err := Encode(cols)
		require.NoError(t, err, s.Text())
		if testflag.Update() && g.Key == "" {
			g.Key, g.Text = hex.EncodeToString([]byte(key)), Describe(key)
		}
		require.Equal(t, g.Key, hex.EncodeToString([]byte(key)), s.Text())
		require.Equal(t, g.Text, Describe(key), s.Text())
		line, err := json.Marshal(g)
		require.NoError(t, err)
		out.WriteString(string(line) + "\n")
	}
	require.GreaterOrEqual(t, lines, 40)
	if testflag.Update() {
		require.NoError(t, os.WriteFile(path, []byte(out.String()), 0o600))
	}
}

func TestIntegerTypesShareOneKey(t *testing.T) {
	want := encode(t, []string{"bigint"}, []string{"-7"})
	for _, declared := range []string{"smallint", "integer", "INT", "int8", "bigint", "int(11)"} {
		require.Equal(t, want, encode(t, []string{declared}, []string{"-7"}), declared)
	}
}

func TestEqualNumbersHaveEqualKeys(t *testing.T) {
	for _, group := range [][]string{
		{"1", "1.0", "1.00", "+1", "01", "1e0", "10e-1", "0.1E1"},
		{"0", "-0", "0.000", "0e12"},
		{"-12.5", "-12.50", "-125e-1"},
		{"120", "1.2e2", "120.0"},
	} {
		for _, text := range group[1:] {
			require.Equal(t, encode(t, []string{"numeric"}, group[:1]), encode(t, []string{"numeric(9,2)"}, []string{text}), text)
		}
	}
	require.Equal(t, encode(t, []string{"double precision"}, []string{"-0"}), encode(t, []string{"double precision"}, []string{"0"}))
	require.Equal(t, encode(t, []string{"real"}, []string{"0.1"}), encode(t, []string{"real"}, []string{"0.10000000149011612"}))
	require.NotEqual(t, encode(t, []string{"double precision"}, []string{"0.1"}),
		encode(t, []string{"double precision"}, []string{"0.10000000149011612"}))
}

func TestOrderByTable(t *testing.T) {
	for declared, ordered := range map[string][]string{
		"boolean": {null, "false", "true"},
		"bigint": {
			null, "-9223372036854775808", "-9007199254740993", "-9007199254740992", "-1", "0", "1", "9007199254740992",
			"9007199254740993", "9223372036854775807",
		},
		"numeric": {
			null, "-Infinity", "-1e400", "-100", "-99.99", "-10.01", "-10", "-0.1", "-0.09", "-1e-300", "0", "1e-300",
			"0.09", "0.1", "0.101", "0.11", "1", "9.99", "10", "99", "100", "100.5", "1e400", "Infinity", "NaN",
		},
		"double precision": {null, "-Infinity", "-1e308", "-1.5", "-5e-324", "0", "5e-324", "0.1", "1.5", "1e308", "Infinity", "NaN"},
		"text":             {null, "", "\x00", "\x00\x00", "\x00a", "\x01", "a", "a\x00", "a\x00b", "a\x01", "ab", "b", "é", "\U0001F600"},
		"bytea":            {null, "", "\x00", "\x00\x01", "\x01", "\xff", "\xff\xff"},
	} {
		for i := range ordered[1:] {
			low, high := encode(t, []string{declared}, ordered[i:i+1]), encode(t, []string{declared}, ordered[i+1:i+2])
			require.Less(t, low, high, "%s: %q before %q", declared, ordered[i], ordered[i+1])
		}
	}
}

func TestValuesThatDoNotFitTheirTypeAreRejected(t *testing.T) {
	for declared, bad := range map[string][]string{
		"boolean": {"t", "", "TRUE"},
		"integer": {"", "1.5", "9223372036854775808", "1e3", "x", " 1"},
		"numeric": {"", ".", "-", "1e", "1.2.3", "0x10", "1_0", "1e99999999999", "1e2147483648", "--1"},
		"real":    {"", "1e39", "abc"},
	} {
		for _, text := range bad {
			_, err := Encode([]dispatcher.Column{{Name: "id", Type: declared, Value: dispatcher.Value{Kind: dispatcher.KindNumber, Text: text}}})
			require.ErrorContains(t, err, "key column id", "%s %q", declared, text)
		}
	}
}

func TestParse(t *testing.T) {
	types := []string{"bigint", "text", "bytea"}
	full := encode(t, types, []string{"17", "a b", "\xca\xfe"})
	require.Equal(t, `(17,"a b",\xcafe)`, Describe(full))
	for _, text := range []string{`(17,"a b",\xcafe)`, `17, a b, \xcafe`, ` ( 17 , "a\u0020b" , cafe ) `} {
		key, err := Parse(text, types)
		require.NoError(t, err, text)
		require.Equal(t, full, key, text)
	}
	short, err := Parse("17", types)
	require.NoError(t, err)
	require.True(t, strings.HasPrefix(full, short))
	empty, err := Parse("()", types)
	require.NoError(t, err)
	require.Empty(t, empty)
	word, err := Parse(`(1,"null")`, types)
	require.NoError(t, err)
	require.Equal(t, `(1,"null")`, Describe(word))
	lowest, err := Parse(`(1,null)`, types)
	require.NoError(t, err)
	require.Less(t, lowest, word)
}

func TestParseRejections(t *testing.T) {
	types := []string{"bigint", "text"}
	for text, reason := range map[string]string{
		"":                    "value is empty",
		"(1":                  "closing parenthesis is missing",
		"1,2,3":               "3 values for a primary key of 2 columns",
		"x":                   "not a 64-bit integer",
		`1,"a`:                "not closed",
		`1,"a"b`:              "comma must follow value 2",
		"1,":                  "value is empty",
		"(1)(2)":              "comma",
		"9999999999999999999": "not a 64-bit integer",
	} {
		_, err := Parse(text, types)
		require.ErrorContains(t, err, reason, "%q", text)
		require.ErrorContains(t, err, "key "+strconv.Quote(text), "%q", text)
	}
	_, err := Parse("xyz", []string{"bytea"})
	require.ErrorContains(t, err, "hex digits")
}

func TestDescribeInvalidKeys(t *testing.T) {
	for _, key := range []string{
		"\x00", "\x20abc", "\x40abc", "\x40a\x00\x07", "\x28", "\x28\x28\x80", "\x28\x28\x80\x00\x00\x01\xff\x00", "\x10\x02", "\x30", "\xff",
	} {
		require.Equal(t, "invalid:"+hex.EncodeToString([]byte(key)), Describe(key))
	}
}

func FuzzDescribe(f *testing.F) {
	f.Add([]byte(encode(f, []string{"bigint", "text", "numeric"}, []string{"1", "a\x00b", "-1.5"})))
	f.Add([]byte("\x28\x18\x7f\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, key []byte) {
		require.NotEmpty(t, Describe(string(key)))
	})
}

// generated is a column type with a generator of its values and their order.
type generated struct {
	declared string
	gen      func(*rapid.T) string
	compare  func(a, b string) int
}

func rat(s string) *big.Rat {
	r, ok := new(big.Rat).SetString(s)
	if !ok {
		panic("not a number: " + s)
	}
	return r
}

func compareFloat(a, b string) int {
	x, _ := strconv.ParseFloat(a, 64)
	y, _ := strconv.ParseFloat(b, 64)
	switch {
	case math.IsNaN(x) && math.IsNaN(y), x == y:
		return 0
	case math.IsNaN(y) || x < y:
		return -1
	default:
		return 1
	}
}

func genDecimal(t *rapid.T) string {
	s := fmt.Sprintf("%s%s.%s", rapid.SampledFrom([]string{"", "-"}).Draw(t, "sign"),
		rapid.StringMatching(`[0-9]{1,6}`).Draw(t, "whole"), rapid.StringMatching(`[0-9]{0,6}`).Draw(t, "fraction"))
	return s + rapid.SampledFrom([]string{"", "", "e3", "e-7", "e40"}).Draw(t, "exponent")
}

func kinds() []generated {
	alphabet := rapid.StringOfN(rapid.SampledFrom([]rune{0, 1, 'a', 'b', 0xFF, 0x10FFFF}), 0, 5, -1)
	return []generated{
		{
			"bigint", func(t *rapid.T) string { return strconv.FormatInt(rapid.Int64().Draw(t, "int"), 10) },
			func(a, b string) int { return rat(a).Cmp(rat(b)) },
		},
		{"numeric", genDecimal, func(a, b string) int { return rat(a).Cmp(rat(b)) }},
		{"double precision", func(t *rapid.T) string {
			bits := rapid.Uint64().Draw(t, "bits")
			return strconv.FormatFloat(math.Float64frombits(bits), 'g', -1, 64)
		}, compareFloat},
		{"text", func(t *rapid.T) string { return alphabet.Draw(t, "text") }, strings.Compare},
		{"bytea", func(t *rapid.T) string { return string(rapid.SliceOfN(rapid.Byte(), 0, 4).Draw(t, "bytes")) }, strings.Compare},
		{"boolean", func(t *rapid.T) string { return strconv.FormatBool(rapid.Bool().Draw(t, "bool")) }, strings.Compare},
	}
}

func compareTuple(k []generated, a, b []string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == null && b[i] == null:
			continue
		case a[i] == null:
			return -1
		case b[i] == null:
			return 1
		}
		if c := k[i].compare(a[i], b[i]); c != 0 {
			return c
		}
	}
	return len(a) - len(b)
}

func drawTuple(t *rapid.T, k []generated, like []string) []string {
	n := rapid.IntRange(0, len(k)).Draw(t, "columns")
	tuple := make([]string, n)
	for i := range tuple {
		switch rapid.IntRange(0, 5).Draw(t, "how") {
		case 0:
			tuple[i] = null
		case 1, 2, 3: // share a prefix with the other tuple, or order is decided by the first column every time
			if i < len(like) {
				tuple[i] = like[i]
				continue
			}
			tuple[i] = k[i].gen(t)
		default:
			tuple[i] = k[i].gen(t)
		}
	}
	return tuple
}

// TestOrderOfKeysIsOrderOfValues checks the properties that spans rely on: the encoding is injective, preserves order, and
// sorts prefixes first. On failure, rapid prints the seed and the flag to reproduce it.
func TestOrderOfKeysIsOrderOfValues(t *testing.T) {
	all := kinds()
	rapid.Check(t, func(t *rapid.T) {
		k := make([]generated, rapid.IntRange(1, 4).Draw(t, "arity"))
		types := make([]string, len(k))
		for i := range k {
			k[i] = rapid.SampledFrom(all).Draw(t, "type")
			types[i] = k[i].declared
		}
		a := drawTuple(t, k, nil)
		b := drawTuple(t, k, a)
		ka, kb := encode(t, types, a), encode(t, types, b)
		want := compareTuple(k, a, b)
		require.Equal(t, sign(want), sign(strings.Compare(ka, kb)), "%q and %q of %v", a, b, types)
		if len(a) < len(b) && compareTuple(k, a, b[:len(a)]) == 0 {
			require.True(t, strings.HasPrefix(kb, ka))
			require.Less(t, kb, ka+"\xff")
		}
	})
}

func sign(v int) int {
	switch {
	case v < 0:
		return -1
	case v > 0:
		return 1
	default:
		return 0
	}
}

func TestDescribeAndParseRoundTrip(t *testing.T) {
	all := kinds()
	rapid.Check(t, func(t *rapid.T) {
		k := make([]generated, rapid.IntRange(1, 4).Draw(t, "arity"))
		types := make([]string, len(k))
		for i := range k {
			k[i] = rapid.SampledFrom(all).Draw(t, "type")
			types[i] = k[i].declared
		}
		key := encode(t, types, drawTuple(t, k, nil))
		back, err := Parse(Describe(key), types)
		require.NoError(t, err, Describe(key))
		require.Equal(t, key, back, Describe(key))
	})
}
