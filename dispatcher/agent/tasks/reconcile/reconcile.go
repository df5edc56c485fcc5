// Package reconcile compares three lists: the source's tables within a changefeed's scope, the changefeed's tables, and the sink's
// replicas. It changes no table. It says how each difference can be repaired, and the leader does that once the difference has outlasted
// the watermark (dispatcher/coordinator/reconciler).
//
// membership.go compares the first two lists, replicas.go compares each table with its replica, and identity.go finds replicas that
// someone has replaced. customsink.go has the rules for a sink that no agent can read.
package reconcile

import (
	"context"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Databases reads a changefeed's source and sink.
type Databases struct {
	Source func(context.Context, *catalog.Query) (*catalog.Source, error)
	// Sink is a snapshot from before the source's, so that it cannot be ahead. It is nil if the sink is not built in.
	Sink catalog.Sink
	// Probe compares the first rows of a table with its replica's. known is false if it cannot do so now.
	Probe func(ctx context.Context, table fsm.TableRef) (sample Sample, known bool)
}

// Sample counts the source's rows that a probe has read, and those of them that the replica lacks or has with other values.
type Sample struct{ Rows, Missing, Changed uint64 }

// comparison is the state of one task.
type comparison struct {
	Databases
	task      *weirv1.Task
	request   *weirv1.Reconciliation
	watermark fsm.Position
	selection func(fsm.TableRef) fsm.Selection

	source *catalog.Source
	// known has the changefeed's tables by their counterparts at the source, and names has their names.
	known map[*catalog.Table]*weirv1.KnownTable
	names map[fsm.TableRef]bool
	// missingParts is the result of findMissingParts.
	missingParts map[*catalog.Table]*catalog.Table

	result *weirv1.ReconciliationResult
}

// Compare returns the differences for the task's reconciliation.
func Compare(ctx context.Context, task *weirv1.Task, databases Databases) (*weirv1.ReconciliationResult, error) {
	c, err := read(ctx, task, databases, true)
	if err != nil {
		return nil, err
	}
	if c.result.GetForget() {
		return c.result, nil
	}
	c.compareMembership()
	return c.result, c.compareReplicas(ctx)
}

func read(ctx context.Context, task *weirv1.Task, databases Databases, details bool) (*comparison, error) {
	request := task.GetReconciliation()
	c := &comparison{
		Databases: databases, task: task, request: request, selection: feeduri.Selector(task.GetSource(), request.GetPatterns()),
		known: map[*catalog.Table]*weirv1.KnownTable{}, names: map[fsm.TableRef]bool{},
	}
	start, err := position.Decode(task.GetStart())
	if err != nil {
		return nil, err
	}
	c.watermark = fsm.At(request.GetWatermark().GetTs())
	c.source, err = c.Source(ctx, &catalog.Query{
		Slot: task.GetSlot(), Start: start, Watermark: c.watermark, Origin: request.GetOrigin(), Cursor: request.GetCursor(),
		Replicated: c.match, Changed: func(t *catalog.Table) bool { return details && c.digest(t) != c.known[t].GetChecked() },
	})
	if err != nil {
		return nil, err
	}
	c.result = &weirv1.ReconciliationResult{Origin: c.source.Origin, Cursor: c.source.Cursor, Forget: c.hasOtherOrigin()}
	return c, nil
}

func (c *comparison) hasOtherOrigin() bool {
	return c.request.GetOrigin() != "" && c.request.GetOrigin() != c.source.Origin
}

// byID reports whether tables are identified by their ids. Without event triggers, nothing would tell a dispatcher that its table has
// another name, so a table is whichever has the name.
func (c *comparison) byID() bool {
	return c.request.GetStoresIds() && c.source.HasTriggers && !c.hasOtherOrigin()
}

// match pairs the changefeed's tables with the source's, and returns the latter.
func (c *comparison) match(source *catalog.Source) (matched []*catalog.Table) {
	c.source = source
	clear(c.known)
	for _, bound := range []bool{true, false} {
		for _, k := range c.request.GetKnown() {
			c.names[refOf(k.GetTable())] = true
			t := source.ByName[refOf(k.GetTable())]
			if c.isBound(k) {
				t = source.ByID[fsm.SourceID(k.GetSourceId())]
			}
			if bound == c.isBound(k) && t != nil && !t.Partitioned && c.known[t] == nil {
				c.known[t] = k
				matched = append(matched, t)
			}
		}
	}
	return matched
}

func (c *comparison) isBound(k *weirv1.KnownTable) bool { return k.GetSourceId() != 0 && c.byID() }

// add records a difference that concerns the source's table with the id. version is whatever else identifies its state.
func (c *comparison) add(d *weirv1.CatalogDifference, id fsm.SourceID, version ...any) {
	d.SourceId, d.ChangedAt = uint32(id), c.source.ChangedAt[id]
	d.Version = catalog.Hash(append(version, d.GetChangedAt(), d.GetDetail())...)
	for _, text := range []*string{&d.Detail, &d.Command, &d.Statement} {
		*text = strings.ToValidUTF8(*text, "?")
	}
	c.result.Differences = append(c.result.Differences, d)
}

// command returns a command of the CLI for one table.
func (c *comparison) command(verb string, table fsm.TableRef) string {
	return "weir table " + verb + " " + shellword.Quote(c.task.GetChangefeed()) + " --table " + shellword.Quote(table.String())
}

func refOf(t *weirv1.TableRef) fsm.TableRef {
	return fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}
}

func protoOf(t fsm.TableRef) *weirv1.TableRef {
	return &weirv1.TableRef{Schema: strings.ToValidUTF8(t.Schema, "?"), Name: strings.ToValidUTF8(t.Name, "?")}
}
