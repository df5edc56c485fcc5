package bundle

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/redact"
)

func TestSecretsAreRemovedFromTextAndJSON(t *testing.T) {
	for _, secret := range []string{
		"postgres://u:hunter2@h/d", `uri="postgres://u:hunter2@h/d"`, "postgres://u:a hunter2@h/d", "postgres://u:a/hunter2@h:1/d",
		"postgres://u:hunter2 password=x@h/d", "mysql://u@h/d?pwd=hunter2", "postgres://h/d?pass%77ord=hunter2", "app:hunter2@tcp(h:3306)/d",
		"host=h password = 'a hunter2'", "PGPASSWORD=hunter2", "MYSQL_PWD=hunter2", "AWS_SECRET_ACCESS_KEY=hunter2", "password: hunter2",
		"--password hunter2", "CREATE ROLE r PASSWORD 'hunter2'", "CREATE USER u IDENTIFIED BY 'hunter2'", `{\"password\": \"hunter2\"}`,
		"Authorization: Bearer hunter2", strings.Repeat("x", redact.MaxLine-30) + " postgres://u:hunter2hunter2hunter2@h/d",
	} {
		record, err := json.Marshal(map[string]any{"@message": "failed", "errors": []string{"cannot use " + secret}})
		require.NoError(t, err)
		for _, line := range []string{"cannot use " + secret, string(record), "host weir[7]: " + string(record)} {
			got := redactFile(line + "\nnext\n")
			assert.NotContains(t, got, "hunter2")
			assert.True(t, strings.HasSuffix(got, "\nnext\n"), "other lines stay: %q", got)
		}
	}
	require.JSONEq(t, `{"db_password": "[redacted]"}`, redactFile(`{"db_password": "hunter2"}`))
}

func TestOrdinaryRecordsAreKept(t *testing.T) {
	for _, text := range []string{
		"2026-01-01T00:00:00Z [INFO]  agent: claimed: sink=postgres://weir@db:5432/app token=29700000.17\n",
		"password authentication failed for user \"weir\"\nbarrier passed: 7\n",
		`{"@level":"info","@message":"serving","epoch":2040693581151600001,"grpc":"192.0.2.1:7401"}` + "\nnext\n",
		"#\t0x4a1c2d\tgoogle.golang.org/grpc.(*Server).Serve+0x4d\tgoogle.golang.org/grpc@v1.80.0/server.go:890\n",
		"#\t0x4a1c2d\tgoogle.golang.org/grpc.(*Server).Serve+0x4d\t/go/pkg/mod/google.golang.org/grpc@v1.80.0/server.go:890\n",
	} {
		assert.Equal(t, text, redactFile(text))
	}
}

func TestTailKeepsWholeLinesWithinTheLimit(t *testing.T) {
	const line = "password=hunter2\n"
	tail, err := Tail(strings.NewReader(strings.Repeat(line, 2*MaxFile/len(line)+5) + "last"))
	require.NoError(t, err)
	require.InDelta(t, MaxFile-len(line)/2, len(tail), float64(len(line)))
	require.True(t, strings.HasPrefix(tail, line))
	require.True(t, strings.HasSuffix(tail, "last"))
}
