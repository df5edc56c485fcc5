package cluster

import (
	"regexp"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/weir-project/weir/internal/base/advice"
)

// byteSize is a flag such as 512MiB. An explicit 0 is stored as -1 (disabled), because the zero value selects the default.
type byteSize int64

const maxByteSize = 1 << 50

// ambiguousSize matches a comma, which the library would drop, a point before three digits, and a fraction of a byte.
var ambiguousSize = regexp.MustCompile(`,|[1-9]\d*\.\d{3}(\D|$)|\.\d*\s*[bB]?$`)

// String returns text that UnmarshalText reads back.
func (s byteSize) String() string { return strconv.FormatInt(max(0, int64(s)), 10) }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *byteSize) UnmarshalText(text []byte) error {
	if ambiguousSize.Match(text) {
		return advice.Errorf("%q has a separator that could mark thousands or a fraction", text).Next("write it like 1500MiB or 1.5GiB")
	}
	n, err := humanize.ParseBytes(string(text))
	if err != nil || n > maxByteSize {
		return advice.Errorf("%q is not a size between 0 and 1PiB", text).Next("write it like 512MiB or 2GB")
	}
	*s = byteSize(n)
	if n == 0 {
		*s = -1
	}
	return nil
}
