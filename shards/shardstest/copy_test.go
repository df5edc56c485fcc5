package shardstest_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheExampleCanBeCopiedIntoAnotherModule(t *testing.T) {
	example, err := os.ReadFile("example_test.go")
	require.NoError(t, err)
	require.NotContains(t, string(example), "/internal/")
}
