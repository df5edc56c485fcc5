package taskboard

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/capability"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Nodes declare their version and capabilities when they open a session, and agents also when they poll for tasks. Declarations are
// not replicated. They are thus known at every feature level, and a new leader hears them again when the nodes reconnect.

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

// capabilitiesOf also understands the flags of release 0.3.0.
func capabilitiesOf(req *weirv1.PollTasksRequest) []string {
	all := slices.Clone(req.GetCapabilities())
	if req.GetInspectsSources() {
		all = append(all, capability.InspectSource, capability.RecordedCopies)
	}
	if req.GetChecksAccess() {
		all = append(all, capability.CheckAccess)
	}
	return all
}

// DeclarationOf returns the zero value if the incarnation has declared nothing to this server.
func (b *Board) DeclarationOf(inc fsm.Incarnation) Declaration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.declared[inc]
}

// AnyCan reports whether an agent that polls for tasks has declared a capability.
func (b *Board) AnyCan(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for inc, polls := range b.polls {
		if polls && b.can(inc, name) {
			return true
		}
	}
	return false
}

// Can reports whether an agent takes tasks and has declared a capability.
func (b *Board) Can(n fsm.Node, name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return takesTasks(n) && b.polls[n.Incarnation] && b.can(n.Incarnation, name)
}

// can requires b.mu.
func (b *Board) can(inc fsm.Incarnation, name string) bool {
	return slices.Contains(b.declared[inc].Capabilities, name)
}

// Outdated returns the live agents that do not record their requests for copies, provided that another live agent does. That one
// ignores their requests.
func (b *Board) Outdated(view *fsm.View) (outdated []fsm.Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	mixed := false
	for inc, polls := range b.polls {
		switch n, _ := view.NodeOf(inc); {
		case !polls || n.Status != fsm.NodeStatusLive:
		case b.can(inc, capability.RecordedCopies):
			mixed = true
		default:
			outdated = append(outdated, n)
		}
	}
	if !mixed {
		return nil
	}
	slices.SortFunc(outdated, func(a, b fsm.Node) int { return cmp.Compare(a.Name, b.Name) })
	return outdated
}

// needsEqualAgents reports whether a task leaves something at the source that every agent must understand.
func needsEqualAgents(kind weirv1.TaskKind) bool {
	return kind == weirv1.TaskKind_TASK_KIND_COPY_TABLES || kind == weirv1.TaskKind_TASK_KIND_INSTALL_TRIGGER
}

func (b *Board) checkEqualAgents(view *fsm.View, kind weirv1.TaskKind) error {
	if !needsEqualAgents(kind) {
		return nil
	}
	var names []string
	for _, n := range b.Outdated(view) {
		names = append(names, string(n.Name))
	}
	if len(names) == 0 {
		return nil
	}
	return apierror.TaskFailure(taskreason.NodeOutdated, "this needs all agents to be upgraded, but some still run release 0.2.0 (%.500s)", strings.Join(names, ", ")).
		Next("upgrade or stop them, and try again")
}
