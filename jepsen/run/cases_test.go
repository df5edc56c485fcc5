package run

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/fault"
)

func TestCasesAreValidAndListed(t *testing.T) {
	var list strings.Builder
	List(&Options{Out: &list})
	for _, c := range Cases() {
		require.Contains(t, list.String(), c.Story+" ("+strings.Join(c.Reports, ", ")+")")
		o := &Options{Out: io.Discard}
		require.NoError(t, o.Play(c.Name))
		_, err := workloadNamed(o.Workload)
		require.NoError(t, err, c.Name)
		_, err = fault.Find(o.Faults)
		require.NoError(t, err, c.Name)
		require.NotEmpty(t, c.Reports, c.Name)
	}
	require.ErrorContains(t, new(Options).Play("none"), "jepsen list")
}
