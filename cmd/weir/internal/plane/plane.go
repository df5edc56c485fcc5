// Package plane defines the CLI's interface to the control plane and adapts the Go client to it. Tests substitute a fake.
// The package does not depend on flags or output formats.
//
// Every mutation is sent with the request id that its caller chose.
package plane

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
)

// Changefeeds serves replication jobs and their tables.
type Changefeeds interface {
	CreateChangefeed(ctx context.Context, r *weirv1.CreateChangefeedRequest) (*weirv1.CreateChangefeedResponse, error)
	Changefeeds(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.Changefeed, error)
	Changefeed(ctx context.Context, name string, read *weirv1.ReadOptions) (*weirv1.Changefeed, error)
	UpdateChangefeed(ctx context.Context, r *weirv1.UpdateChangefeedRequest) (*weirv1.ResponseHeader, error)
	// ResumeFrom resumes a changefeed, from the request's position if it has one.
	ResumeFrom(ctx context.Context, r *weirv1.ResumeChangefeedRequest) (*weirv1.ResumeChangefeedResponse, error)
	AddTables(ctx context.Context, r *weirv1.AddTablesRequest) (*weirv1.AddTablesResponse, error)
	DropTables(ctx context.Context, r *weirv1.DropTablesRequest) (*weirv1.DropTablesResponse, error)
	Tables(ctx context.Context, changefeed string, read *weirv1.ReadOptions) ([]*weirv1.Table, error)
}

// Dispatchers serves dispatchers and their placement history.
type Dispatchers interface {
	Dispatchers(ctx context.Context, filter *weirv1.ListDispatchersRequest) iter.Seq2[*weirv1.Dispatcher, error]
	Dispatcher(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Dispatcher, error)
	History(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.GetHistoryResponse, error)
}

// Operators serves running changes to dispatchers.
type Operators interface {
	Admit(ctx context.Context, r *weirv1.AdmitOperatorRequest) (*weirv1.Admission, error)
	// AdmitMany returns one verdict per operator, in order. On error it returns the verdicts received so far.
	AdmitMany(ctx context.Context, r *weirv1.AdmitManyRequest) ([]*weirv1.AdmitVerdict, error)
	Operator(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Operator, error)
	Operators(ctx context.Context, filter *weirv1.ListOperatorsRequest) iter.Seq2[*weirv1.Operator, error]
	// WaitOperator waits for an operator to finish. If ctx is done first, it returns an error and the last state seen, if
	// any.
	WaitOperator(ctx context.Context, id uint64) (*weirv1.Operator, error)
}

// Cluster serves the workers and the control plane itself.
type Cluster interface {
	Nodes(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.Node, error)
	Node(ctx context.Context, name string, read *weirv1.ReadOptions) (*weirv1.Node, error)
	Policy(ctx context.Context, read *weirv1.ReadOptions) (*weirv1.Policy, error)
	SetPolicy(ctx context.Context, r *weirv1.SetPolicyRequest) (*weirv1.ResponseHeader, error)
	UpgradeCluster(ctx context.Context, r *weirv1.UpgradeClusterRequest) (*weirv1.UpgradeClusterResponse, error)
	Status(ctx context.Context, probe bool, read *weirv1.ReadOptions) (*weirv1.GetStatusResponse, error)
}

// Servers serves membership and backups.
type Servers interface {
	Members(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.MemberState, error)
	RemoveServer(ctx context.Context, r *weirv1.RemoveServerRequest) (*weirv1.ResponseHeader, error)
	TransferLeadership(ctx context.Context, id string) (string, error)
	Backup(ctx context.Context, w io.Writer, read *weirv1.ReadOptions) error
}

// Barriers serves schema changes and sync points.
type Barriers interface {
	Barriers(ctx context.Context, filter *weirv1.ListBarriersRequest) iter.Seq2[*weirv1.Barrier, error]
	Barrier(ctx context.Context, r *weirv1.GetBarrierRequest) (*weirv1.Barrier, error)
	DecideBarrier(ctx context.Context, r *weirv1.DecideBarrierRequest) (*weirv1.ResponseHeader, error)
}

// Explain serves explanations, dry runs and past states.
type Explain interface {
	ExplainDispatcher(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Explanation, error)
	ExplainOperator(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Explanation, error)
	ExplainBarrier(ctx context.Context, r *weirv1.ExplainBarrierRequest) (*weirv1.Explanation, error)
	ExplainRequest(ctx context.Context, id string, read *weirv1.ReadOptions) (*weirv1.ExplainRequestResponse, error)
	DryRun(ctx context.Context, r *weirv1.DryRunRequest) (*weirv1.DryRunResponse, error)
	StateAt(ctx context.Context, index uint64, read *weirv1.ReadOptions) (*weirv1.StateSummary, error)
}

// Named holds the mutations that take a name or id instead of a request message. The header supplies the request id.
type Named interface {
	Pause(ctx context.Context, h *weirv1.RequestHeader, changefeed string) (*weirv1.ResponseHeader, error)
	StartDrain(ctx context.Context, h *weirv1.RequestHeader, node string) (*weirv1.ResponseHeader, error)
	ClearDrain(ctx context.Context, h *weirv1.RequestHeader, node string) (*weirv1.ResponseHeader, error)
	Remove(ctx context.Context, h *weirv1.RequestHeader, changefeed string) (*weirv1.ResponseHeader, error)
	Cancel(ctx context.Context, h *weirv1.RequestHeader, operator uint64) (*weirv1.ResponseHeader, error)
	// Fence fences an incarnation, or the live one for 0, and returns it.
	Fence(ctx context.Context, h *weirv1.RequestHeader, node string, incarnation uint64, why string) (uint64, error)
}

// Plane is the whole control plane.
type Plane interface {
	Changefeeds
	Dispatchers
	Operators
	Cluster
	Servers
	Barriers
	Explain
	Named
	Records
	// Close closes the connections.
	Close()
}

// connected adapts client.Client to Plane.
type connected struct{ *client.Client }

// Connect returns a client that connects lazily. by is recorded as the requester.
func Connect(addresses []string, by string, timeout time.Duration, tls client.TLSFiles) (Plane, error) {
	c, err := client.New(client.Config{Addresses: addresses, By: by, Call: timeout, Try: min(time.Second, timeout/3), TLS: tls})
	if err != nil {
		return nil, err
	}
	return connected{c}, nil
}
