package sqlfence

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSurvives(t *testing.T) {
	file, err := os.ReadFile("../sqltext/testdata/mysql.json")
	require.NoError(t, err)
	var vectors struct {
		Errors []struct {
			Number   uint16
			State    string
			Survives bool
		}
	}
	require.NoError(t, json.Unmarshal(file, &vectors))
	require.NotEmpty(t, vectors.Errors)
	for _, v := range vectors.Errors {
		assert.Equal(t, v.Survives, new(MySQLSession).Survives(v.Number, v.State), v.Number)
	}
}
