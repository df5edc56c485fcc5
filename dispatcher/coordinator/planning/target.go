package planning

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
)

// Target is the changefeed that a request changes.
type Target struct {
	Cluster, Changefeed string
	// Exists is false for a changefeed that has yet to be created. Source, Sink and Tables are then empty.
	Exists       bool
	Source, Sink string
	// Transient is true while the changefeed is being created or removed, so that its name may soon be free.
	Transient bool
	// Tables are the changefeed's tables, or for a split the dispatcher's table.
	Tables []*weirv1.TableRef
	// Preflight describes the rest of the cluster. It has no purpose or slot, and may be nil.
	Preflight *weirv1.Preflight
}

// Catalog looks up the objects that a request names. The leader reads its state, and a client the API.
type Catalog interface {
	Cluster() string
	// Changefeed describes a changefeed, without Preflight. It fails with UNKNOWN_CHANGEFEED if there is none.
	Changefeed(ctx context.Context, name string) (Target, error)
	// TableOf returns what a dispatcher replicates.
	TableOf(ctx context.Context, dispatcher uint64) (changefeed string, table *weirv1.TableRef, err error)
}

// TargetOf returns the changefeed that a request changes, without Preflight.
func TargetOf(ctx context.Context, catalog Catalog, req proto.Message) (Target, error) {
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		target, _ := catalog.Changefeed(ctx, r.GetName()) // normally there is none
		if !target.Exists || target.Transient {
			target = Target{Cluster: catalog.Cluster(), Changefeed: r.GetName()}
		}
		return target, nil
	case *weirv1.ResumeChangefeedRequest:
		return catalog.Changefeed(ctx, r.GetName())
	case *weirv1.UpdateChangefeedRequest:
		return catalog.Changefeed(ctx, r.GetName())
	case *weirv1.AddTablesRequest:
		return catalog.Changefeed(ctx, r.GetChangefeed())
	case *weirv1.AdmitOperatorRequest:
		name, table, err := catalog.TableOf(ctx, r.GetOperator().GetDispatcher())
		if err != nil {
			return Target{}, err
		}
		target, err := catalog.Changefeed(ctx, name)
		target.Tables = []*weirv1.TableRef{table}
		return target, err
	default:
		return Target{}, nil
	}
}
