package replica

import (
	"fmt"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/base/address"
)

// ParseServer parses a database URI that may have the given driver options and ledger=true. A URI must not contain a
// password; passwordHint tells the user where to put it instead.
func ParseServer(uri, scheme, passwordHint string, options ...string) (d address.Database, ledger bool, err error) {
	d, err = address.Parse(uri, scheme, append(options, "ledger")...)
	if err != nil {
		why := err.Error()
		if address.HoldsPassword(uri) {
			why += "; remove it and " + passwordHint
		}
		return d, false, Invalid(uri, why, address.Form(scheme))
	}
	if d.Options.Has("ledger") {
		ledger, err = strconv.ParseBool(d.Options.Get("ledger"))
		if err != nil {
			return d, false, Invalid(uri, "ledger must be true or false", address.Form(scheme))
		}
		d.Options.Del("ledger")
	}
	return d, ledger, nil
}

// Invalid returns the error for an invalid sink URI.
func Invalid(uri, why, want string) error {
	return &dispatcher.StopError{
		Reason:   ReasonInvalidSink,
		Text:     fmt.Sprintf("sink %q is invalid: %s", address.WithoutPassword(uri), why),
		NextStep: fmt.Sprintf("use the form %s", want),
	}
}
