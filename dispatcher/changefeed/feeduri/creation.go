package feeduri

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Creation holds the settings of a new changefeed that decide its source URI and its replication slot.
type Creation struct {
	Source string
	// NewTables is "add" or "ignore", or empty if the request does not say.
	NewTables string
	Exclude   []string
	// HasStart is true if the request names a start position.
	HasStart bool
	// ReplacesRows is true if the copy is to delete the rows that the sink already has.
	ReplacesRows bool
}

// CheckScope checks that NewTables and Exclude can be stored in the source URI. If not, it returns the name of the API's field
// and the rest of a sentence that says why.
func (c *Creation) CheckScope() (field, problem string) {
	switch {
	case slices.Contains(c.Exclude, ""):
		return optionExclude, "has an empty pattern"
	case c.NewTables != "" && optionsOf(c.Source).Has(optionNewTables):
		return optionNewTables, "is also an option of the source URI; set one of them"
	case c.NewTables != "":
		field = optionNewTables
	case len(c.Exclude) > 0:
		field = optionExclude
	default:
		return "", ""
	}
	switch {
	case !fsm.HasSlot(c.Source):
		return field, "applies only to a PostgreSQL source; omit it"
	case !c.NeedsPgoutput():
		return "", ""
	case !c.NeedsSlot():
		return field, "needs a new replication slot; omit the start position"
	default:
		return "", ""
	}
}

// ScopedSource returns the source URI with NewTables and Exclude as options.
func (c *Creation) ScopedSource() string {
	source := c.Source
	if c.NewTables != "" {
		source = withOption(source, optionNewTables, c.NewTables)
	}
	return withOption(source, optionExclude, c.Exclude...)
}

// NeedsSlot reports whether the changefeed starts at a new replication slot.
func (c *Creation) NeedsSlot() bool { return fsm.HasSlot(c.Source) && !c.HasStart }

// NeedsPgoutput reports whether the settings name pgoutput, or use a feature that wal2json lacks.
func (c *Creation) NeedsPgoutput() bool {
	options := optionsOf(c.ScopedSource())
	return options.Get("plugin") == "pgoutput" || options.Get("ddl") == "recopy" || options.Get(optionNewTables) == "ignore" ||
		options.Has(optionExclude) || c.ReplacesRows
}
