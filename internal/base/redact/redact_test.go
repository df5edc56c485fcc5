package redact_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/redact"
)

func TestSecretsAreRemoved(t *testing.T) {
	for _, secret := range []string{
		"postgres://u:hunter2@h/d", "postgres://u:a hunter2@h/d", "postgres://u:a@hunter2@h/d", "postgres://u:a@h/d?password=hunter2",
		"postgres://h:5432/d?password=a@hunter2", "password=hunter2 x://u:p@h", "app:hunter2@tcp(db:3306)/app", "password: hunter2",
		`{"password":"hunter2"}`, "api_key=hunter2", "token=hunter2", "token=12hunter2", `{"refresh_token": "hunter2"}`, "Bearer hunter2",
		"token=17.3 secret=hunter2", "-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----",
	} {
		got := redact.Text("cannot use " + secret)
		assert.NotContains(t, got, "hunter2", secret)
		assert.True(t, strings.HasPrefix(got, "cannot use "), got)
		assert.Equal(t, got, redact.Text(got), "a follower and the leader both filter")
	}
}

func TestTheCauseOfAnErrorIsKept(t *testing.T) {
	require.Equal(t, "connect to postgres://app:[redacted]@db/app: refused", redact.Text("connect to postgres://app:hunter2@db/app: refused"))
	for _, text := range []string{
		"Access denied for user 'weir'@'localhost' (using password: YES); correct the option file",
		`password authentication failed for user "weir"`, "fenced: token=29700000.17 is stale", `{"token": 2040693581151600001}`,
	} {
		assert.Equal(t, text, redact.Text(text))
	}
}

func TestTruncationLeavesNoPartOfAPassword(t *testing.T) {
	const limit = 100
	for _, start := range []string{"", "password=" + strings.Repeat("x", 1060) + "\n"} {
		for padding := range 1200 {
			got := redact.Truncated(start+strings.Repeat("é", padding/2)+" postgres://u:hunter2hunter2@h/d and more", limit)
			require.LessOrEqual(t, len(got), limit)
			require.NotContains(t, got, "hun")
		}
	}
}
