package wal2json

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func requireSameLog(t *testing.T, wantPath, gotPath string) {
	t.Helper()
	read := func(path string) []any {
		transactions, err := drain(t, open(t, spec(path)))
		require.NoError(t, err)
		survey, err := SurveyLog(t.Context(), "wal2json:"+path)
		require.NoError(t, err)
		return []any{transactions, survey}
	}
	require.Equal(t, read(wantPath), read(gotPath))
}

func TestLogsSavedByEditorsAreRead(t *testing.T) {
	clean := tx(1, insert(1, 1, "José")) + tx(2, update(2, 1, 2, "b"))
	for name, content := range map[string]string{
		"no final newline": strings.TrimSpace(clean),
		"blank lines":      "\n" + strings.ReplaceAll(clean, "\n", "\n \n") + "\t",
		"byte order mark":  "\uFEFF" + clean,
		"CRLF":             strings.ReplaceAll(clean, "\n", "\r\n") + "\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			requireSameLog(t, logFile(t, clean), logFile(t, content))
			requireSameLog(t, logFile(t, clean), zipped(t, content))
		})
	}
}

func TestUnreadableLogsAreExplained(t *testing.T) {
	for content, cause := range map[string]string{
		`{"change":[{"kind":"insert"}]}`:         "format version 1",
		"{\"xid\":1,\"change\":[\n":              "format version 1",
		"{\n\t\"change\": [\n":                   "format version 1",
		"\xff\xfe{\x00}\x00\n\x00":               "UTF-16",
		"\x1f\x8b\x08\n":                         "must end in .gz",
		tx(1) + tx(3) + tx(2) + tx(4):            "no identical copy",
		tx(2) + tx(3) + tx(1):                    "no identical copy",
		tx(1, insert(1, 1, "a")) + tx(1) + tx(2): "no identical copy",
	} {
		_, err := drain(t, open(t, spec(logFile(t, content))))
		require.Contains(t, stopOf(t, err).Text, cause, content)
	}
}

// The connection breaks once or twice after any line, and the server restarts at any earlier transaction.
func TestResentTransactionsAreDeliveredOnce(t *testing.T) {
	clean := tx(100, insert(100, 1, "a")) + tx(200, insert(200, 2, "b"), truncateLine(200, "t"), insert(200, 3, "c")) + tx(300, remove(300, 3))
	lines, want := strings.SplitAfter(clean, "\n"), logFile(t, clean)
	for _, restart := range []int{0, 3, 8} {
		for broken := restart + 1; broken < len(lines); broken++ {
			before, after := strings.Join(lines[:broken], ""), strings.Join(lines[restart:], "")
			requireSameLog(t, want, logFile(t, before+after))
			requireSameLog(t, want, logFile(t, before+strings.Join(lines[:2], "")+after))
		}
	}
}

func TestSeekIntoAResendLosesNothing(t *testing.T) {
	var log []string
	for n := 1; n <= 12; n++ {
		log = append(log, tx(n, insert(n, n, "a"), rowLine("I", n, strings.Repeat("u", seekWindow/4), id(n), "", pkID)))
	}
	s := spec(logFile(t, strings.Join(log[:8], "")+strings.Join(log[1:], "")))
	all, err := drain(t, open(t, s))
	require.NoError(t, err)
	require.Len(t, all, len(log))
	for n := range log {
		s.Start = rows(uint64(n))
		got, err := drain(t, open(t, s))
		require.NoError(t, err)
		require.Equal(t, all[n:], got)
	}
}
