package fault

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLoggedDeadlineIsTheLastCompleteOne(t *testing.T) {
	const renewed, other = "[DEBUG] agent: lease renewed: seq=1 remaining=1s deadline_boottime_ns=", "[INFO]  agent: dispatcher started\n"
	for name, tc := range map[string]struct {
		log  string
		want int64
	}{
		"no renewal":      {other, 0},
		"several":         {renewed + "100\n" + renewed + "200\n" + other, 200},
		"incomplete line": {renewed + "100\n" + renewed + "2", 100},
		"long log":        {strings.Repeat(other, 10_000) + renewed + "300\n", 300},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "n1.log")
			require.NoError(t, os.WriteFile(path, []byte(tc.log), 0o600))
			got, ok := loggedDeadline(path)
			require.Equal(t, tc.want, got)
			require.Equal(t, tc.want != 0, ok)
		})
	}
}
