package taskboard

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Nodes declare their version and capabilities when they open a session, and agents also when they poll for tasks. Declarations are
// not replicated, because they are only displayed. A new leader hears them again when the nodes reconnect.

// Declaration is what a live incarnation has said about itself.
type Declaration struct {
	Version string
	// Capabilities is sorted, and must not be modified.
	Capabilities []string
}

// maxCapabilities keeps the names of an incarnation's sessions from adding up.
const maxCapabilities = 128

// Declare records the declaration of a session, unless its incarnation is not live or belongs to another node.
func (b *Board) Declare(hello *session.Hello) {
	view, err := b.host.LocalView()
	if err != nil {
		return
	}
	if n, _ := view.NodeOf(hello.Incarnation); n.Name != hello.Node || n.Status != fsm.NodeStatusLive {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.declare(hello.Incarnation, hello.Version, strings.Fields(hello.Capabilities))
}

// declare requires b.mu.
func (b *Board) declare(inc fsm.Incarnation, version string, capabilities []string) {
	known := b.declared[inc]
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(known.Capabilities, capabilities))))
	b.declared[inc] = Declaration{Version: cmp.Or(version, known.Version), Capabilities: all[:min(len(all), maxCapabilities)]}
}

// DeclarationOf returns zero values if the incarnation has declared nothing to this server.
func (b *Board) DeclarationOf(inc fsm.Incarnation) (version string, capabilities []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.declared[inc].Version, b.declared[inc].Capabilities
}
