package dispatcher

import (
	"errors"
	"fmt"
)

// ReasonNotAllowed is the reason code of a source or sink that Config.Authorize denies.
const ReasonNotAllowed = "URI_NOT_ALLOWED"

// authorize returns the denial of the first URI that the node may not use, or nil. A denial never fails the changefeed, because
// another node may have access.
func (c *Config) authorize(uris ...string) *StopError {
	for _, uri := range uris {
		if c.Authorize == nil || uri == "" {
			continue
		}
		err := c.Authorize(uri)
		if stop, ok := errors.AsType[*StopError](err); ok {
			denied := *stop
			denied.MayHeal = true
			return &denied
		}
		if err != nil {
			return &StopError{Reason: ReasonNotAllowed, Text: fmt.Sprintf("node %s: %v", c.Node, err), MayHeal: true}
		}
	}
	return nil
}

// Authorize applies Config.Authorize, for work that the process does beside its dispatchers. A denial is a *StopError.
func (n *Node) Authorize(uri string) error {
	if denied := n.cfg.authorize(uri); denied != nil {
		return denied
	}
	return nil
}
