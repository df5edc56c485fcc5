package configfile

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const sample = "id: 007\nlog-level: no\npeer:\n  - a=h:1=h:2\n  - b=h:3=h:4\nraft: :7421 # café\nmetrics:\n"

func read(t *testing.T, text string) ([]Entry, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("f.yaml", []byte(text), 0o600))
	return Read("f.yaml")
}

func TestEditorsDoNotChangeTheResult(t *testing.T) {
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+sample)))
	require.NoError(t, err)
	for name, text := range map[string]string{
		"plain":            sample,
		"CRLF":             strings.ReplaceAll(sample, "\n", "\r\n"),
		"byte order mark":  "\ufeff" + sample,
		"UTF-16":           string(wide),
		"no final newline": strings.TrimSpace(sample),
		"trailing spaces":  strings.ReplaceAll(sample, "\n", "  \n"),
		"no-break space":   strings.ReplaceAll(sample, " ", "\u00a0"),
		"quotes":           strings.Replace(sample, "007", `"007"`, 1),
		"underscores":      strings.Replace(sample, "log-level", "LOG_LEVEL", 1),
		"unindented list":  strings.ReplaceAll(sample, "  - ", "- "),
		"final separator":  sample + "---\n",
	} {
		t.Run(name, func(t *testing.T) {
			entries, err := read(t, text)
			require.NoError(t, err)
			require.Equal(t, []Entry{
				{"id", []string{"007"}, 1},
				{"log-level", []string{"no"}, 2},
				{"peer", []string{"a=h:1=h:2", "b=h:3=h:4"}, 3},
				{"raft", []string{":7421"}, 6},
				{"metrics", nil, 7},
			}, entries)
		})
	}
}

func TestFileWithoutSettings(t *testing.T) {
	for _, text := range []string{"", "# id: s1\n", "---\n"} {
		entries, err := read(t, text)
		require.NoError(t, err)
		require.Empty(t, entries)
	}
}

func TestErrorsNameFileLineAndCause(t *testing.T) {
	for text, want := range map[string]string{
		"id: a\nid: b\n":                               "f.yaml:2: id is already set in line 1",
		"# a\nid = s1\n":                               "f.yaml:2: this is not a setting; write one NAME: VALUE per line",
		"id: a\ndata:/x\nraft: b\n":                    "f.yaml:2: invalid YAML in or after this line: could not find expected ':'",
		"id: a\npeer:\n\t- b\n":                        "f.yaml:3: invalid YAML in or after this line: found character that cannot start any token",
		"id: a\n  data: b\n":                           "f.yaml:2: invalid YAML in or after this line: mapping values are not allowed",
		"# a\nid: a\ndata: b\nraft: [::1]:1\nx: y\n":   "f.yaml:3: invalid YAML in or after this line: did not find expected node content",
		"id: a\ndata: \"b\nraft: c\n":                  "f.yaml:2: invalid YAML in or after this line: found unexpected end of stream",
		"id: a\ndata: b\nallow-host: *x\ncluster: c\n": "f.yaml: invalid YAML: unknown anchor 'x'",
		"id: a\ntls:\n  ca: b\n":                       "f.yaml:3: tls has nested settings",
		"id: a\n---\ndata: b\n":                        "f.yaml:2: a second YAML document",
		"id: a\n# caf\xe9\n":                           "f.yaml:2: this line is not UTF-8; save the file as UTF-8",
		"i\x00d\x00":                                   "f.yaml:1: this line is not UTF-8; save the file as UTF-8",
		"id: “a”\n":                                    "f.yaml:1: “a” has typographic quotes",
		"id: !env ID\n":                                "f.yaml:1: YAML tags such as !env",
		"allow-dir:\n  - /a\n   - /b\n":                `f.yaml:2: the value "/a - /b" continues on the next line`,
		"allow-dir: >\n  /a\n  /b\n":                   "f.yaml:1: the value",
		"allow-dir: ['/a,\n  /b']\n":                   "f.yaml:1: the value",
		"data: 'a''\n  b'\n":                           "f.yaml:1: the value",
		"id: a\ndata: /a\u200b\n":                      "f.yaml:2: this line has the invisible character U+200B",
		"data: \"/a\u00a0b\"\n":                        "f.yaml:1: this line has the invisible character U+00A0",
		"{\"id\": \"a\",\n\"id\": \"b\"}":              "f.yaml:2: id is already set in line 1",
		strings.Repeat("#", maxSize+1):                 "f.yaml: larger than 1 MiB",
	} {
		_, err := read(t, text)
		require.ErrorContains(t, err, want)
	}
	missing := filepath.Join(t.TempDir(), "missing.yaml")
	_, err := Read(missing)
	require.EqualError(t, err, missing+": no such file or directory")
}

func TestJSONAndAnchorsGiveTheirValues(t *testing.T) {
	for _, text := range []string{
		`{"id": "\ud842\udfb7\/",` + "\n\t" + `"peer": [7, true], "data": null}`,
		"id: '𠮷/'\u00a0\npeer: [&a 7, \"true\"]\n",
	} {
		entries, err := read(t, text)
		require.NoError(t, err)
		require.Equal(t, []Entry{{"id", []string{"𠮷/"}, 1}, {"peer", []string{"7", "true"}, 2}}, entries[:2])
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add("a: &b\n  'c''d'\ne: [*b, \"f\\\"\"]")
	f.Add(`{"a": [1, {"b": null}]}`)
	f.Add("\ufeff\ufeffa: b")
	f.Fuzz(func(t *testing.T, text string) {
		err := Parse("f", []byte(text), func(root *yaml.Node) error {
			_, err := entriesOf(root)
			return err
		})
		if err != nil {
			require.Regexp(t, `^f:(\d+:)? `, err.Error())
		}
	})
}
