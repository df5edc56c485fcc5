package shardcommand

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTailShowsTheLastLinesSafely(t *testing.T) {
	long := strings.Repeat("ü", 300)
	for written, want := range map[string]string{
		"":                        "",
		"1\n2\n3\n4\n5\n6\n\n \n": "2 | 3 | 4 | 5 | 6",
		"1\n2\n3\n4\n5\r\n6":      "2 | 3 | 4 | 5 | 6",
		"\x1b[31mred\x1b[0m \x1b[2J\xff\x00\u202e\n":               `red \x1b[2J\xff\x00\u202e`,
		"dial postgres://app:hunter2@db/app: refused\nbye\n":       "dial postgres://app:[redacted]@db/app: refused | bye",
		"\x1b[1mpassword\x1b[0m=hunter2\n":                         "password=[redacted]",
		"password=" + strings.Repeat("hunter2 ", 5000) + "\n":      "password=[redacted]",
		"dial postgres://app:" + strings.Repeat("x", 5000) + "@db": "dial ...",
		"earlier\n" + long + "\n":                                  long[:376] + "...",
	} {
		for _, chunk := range []int{1, 7, 1 << 20} {
			var lines tail
			for rest := written; rest != ""; {
				n, err := lines.Write([]byte(rest[:min(len(rest), chunk)]))
				require.NoError(t, err)
				rest = rest[n:]
			}
			require.Equal(t, want, lines.String())
		}
	}
}
