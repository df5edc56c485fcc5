package run

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/fault"
)

func TestCasesAreValidAndListed(t *testing.T) {
	reports, err := os.ReadFile("../../../docs/internals/field-reports.md")
	require.NoError(t, err)
	var list strings.Builder
	List(&Options{Out: &list})
	for _, c := range Cases() {
		require.Contains(t, list.String(), c.Story)
		for _, id := range c.Reports {
			require.Contains(t, c.description(), id)
			require.Regexp(t, `(?m)^- `+id+`\b`, string(reports), "case %s", c.Name)
		}
		o := &Options{Out: io.Discard}
		require.NoError(t, o.UseCase(c.Name))
		_, err := workloadNamed(o.Workload)
		require.NoError(t, err, c.Name)
		_, err = fault.Find(o.Faults)
		require.NoError(t, err, c.Name)
	}
	require.ErrorContains(t, new(Options).UseCase("none"), "jepsen list")
}
