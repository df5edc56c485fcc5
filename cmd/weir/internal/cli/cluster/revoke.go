package cluster

import (
	"context"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/base/identity"
)

// tlsRevokeCmd needs no --request-id, because revoking a name again changes nothing.
type tlsRevokeCmd struct {
	call.Connection

	Name string `arg:"" help:"NAME.ROLE, such as n1.agent; or NAME, for that name in every role."`
	Why  string `help:"Reason to record."`
	Yes  bool   `help:"Do not ask before stopping live work. Scripts are never asked."`
}

// Run revokes a name.
func (c *tlsRevokeCmd) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		req := &weirv1.RevokeRequest{Name: c.Name, Why: c.Why}
		var resp *weirv1.RevokeResponse
		err := x.Confirmed(ctx, c.Yes, req, func(ctx context.Context) (err error) {
			resp, err = weirv1.NewRevocationsClient(api).Revoke(ctx, req)
			return err
		})
		if err != nil {
			return err
		}
		for _, id := range identity.Expand(c.Name) {
			if id.Role == identity.Worker && c.TLSCert != "" {
				x.NoteProblems(x.CutOffWorkers(id.Name))
			}
		}
		if c.TLSCert == "" {
			x.Note("weir: this cluster does not use TLS, so the revocation has no effect until it does")
		}
		return x.JSONOrLine(map[string]any{"revoked": resp.GetNames(), "index": resp.GetHeader().GetIndex()},
			"revoked %s; undo this with: weir tls unrevoke %s", strings.Join(resp.GetNames(), ", "), c.Name)
	})
}

type tlsUnrevokeCmd struct {
	call.Connection

	Name string `arg:"" help:"NAME.ROLE, such as n1.agent; or NAME, for that name in every role."`
}

// Run ends a revocation.
func (c *tlsUnrevokeCmd) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		resp, err := weirv1.NewRevocationsClient(api).Unrevoke(ctx, &weirv1.UnrevokeRequest{Name: c.Name})
		if err != nil {
			return err
		}
		return x.JSONOrLine(map[string]any{"unrevoked": resp.GetNames(), "index": resp.GetHeader().GetIndex()},
			"no longer revoked: %s", strings.Join(resp.GetNames(), ", "))
	})
}

type tlsRevocationsCmd struct {
	call.Connection
}

type revocationRow struct {
	Name      string `json:"name"`
	RevokedAt string `json:"revoked_at"`
	Index     uint64 `json:"index"`
	By        string `json:"by"`
	Why       string `json:"why"`
}

// Run lists the revocations.
func (c *tlsRevocationsCmd) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		rows, err := listRevocations(ctx, api, x.Read())
		if err != nil {
			return err
		}
		g := show.NewGrid("NAME", "REVOKED AT", "BY", "WHY")
		for _, row := range rows {
			g.Add(row.Name, row.RevokedAt, row.By, row.Why)
		}
		return x.JSONOrTable(map[string]any{"revocations": rows}, g, "no names are revoked")
	})
}

func listRevocations(ctx context.Context, api *client.Client, read *weirv1.ReadOptions) ([]revocationRow, error) {
	rows := []revocationRow{}
	req := &weirv1.ListRevocationsRequest{Read: read}
	for {
		resp, err := weirv1.NewRevocationsClient(api).ListRevocations(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.GetRevocations() {
			at := time.UnixMilli(r.GetUnixMs()).UTC().Format(time.RFC3339)
			rows = append(rows, revocationRow{Name: r.GetName(), RevokedAt: at, Index: r.GetIndex(), By: r.GetBy(), Why: r.GetWhy()})
		}
		if resp.GetNextPageToken() == "" {
			return rows, nil
		}
		req.PageToken = resp.GetNextPageToken()
	}
}
