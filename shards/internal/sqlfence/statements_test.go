package sqlfence

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestThePageHasEveryStatement(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/sql-fence.md")
	require.NoError(t, err)
	source, err := os.ReadFile("statements.go")
	require.NoError(t, err)
	statements := regexp.MustCompile("`[^`]+`").FindAllString(string(source), -1)
	require.NotEmpty(t, statements)
	compact := func(text string) string { return strings.Join(strings.Fields(strings.Trim(text, "`")), "") }
	for _, statement := range append(statements, PostgreSQL.schema(), MySQL.schema(), SQLite.schema()) {
		documented := strings.Contains(compact(string(page)), compact(statement))
		assert.True(t, documented, "docs/reference/sql-fence.md lacks %s", statement)
	}
}
