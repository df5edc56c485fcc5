package terminal

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"a\x1b[2J\r\n\t\x00\x7f":         `a\x1b[2J\r\n\t\x00\x7f`,
		"\u009b\u0085":                   `\u009b\u0085`,
		"\u202e\u2066\u200f\u061c\u2028": `\u202e\u2066\u200f\u061c\u2028`,
		"\x9b\xff\xe2\x80":               `\x9b\xff\xe2\x80`,
		"größe 注文 \"a\\b\" \ufffd":       "größe 注文 \"a\\b\" \ufffd",
	} {
		require.Equal(t, want, Escape(text))
		require.Equal(t, want, Escape(want))
	}
}

func TestSprintfEscapesArgumentsOnly(t *testing.T) {
	got := Sprintf("%s\n%q %v %5.1f %s", "a\nb", "c\n", errors.New("d\x1b"), 1.5, Lines("e\n\tf\r"))
	require.Equal(t, "a\\nb\n\"c\\n\" d\\x1b   1.5 e\n\tf\\r", got)
}

func TestEscapeJSONKeepsValues(t *testing.T) {
	raw, err := json.Marshal("\\\x7f\u009b\u202e")
	require.NoError(t, err)
	got := EscapeJSON(string(raw))
	require.Contains(t, got, `\u007f\u009b\u202e`)
	require.JSONEq(t, string(raw), got)
}

func TestLogWriter(t *testing.T) {
	var out bytes.Buffer
	log := hclog.New(&hclog.LoggerOptions{Output: LogWriter(&out), DisableTime: true, Name: "n\x1b"})
	log.Info("copy of t\u202e\n[ERROR] forged")
	require.Equal(t, `[INFO]  n\x1b: copy of t\u202e\n[ERROR] forged`+"\n", out.String())
}
