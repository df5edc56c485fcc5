package show

import (
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
)

// NewTables has the patterns of the tables that join a changefeed when they are created. Include is empty if none does.
type NewTables struct {
	Include []string `json:"include"`
	Exclude []string `json:"exclude"`
}

// NewTablesOf combines a changefeed's patterns with the options of its source URI.
func NewTablesOf(c *weirv1.Changefeed) *NewTables {
	include, exclude := feeduri.DescribeNewTables(c.GetSource(), c.GetPatterns())
	return &NewTables{Include: append([]string{}, include...), Exclude: append([]string{}, exclude...)}
}

// Text returns the patterns on one line.
func (n *NewTables) Text() string {
	switch {
	case len(n.Include) == 0:
		return "ignored"
	case len(n.Exclude) == 0:
		return strings.Join(n.Include, ", ")
	default:
		return strings.Join(n.Include, ", ") + ", except " + strings.Join(n.Exclude, ", ")
	}
}
