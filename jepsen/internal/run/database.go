package run

import (
	"context"
	"database/sql"
	"strings"

	"github.com/weir-project/weir/jepsen/database"
)

// testDatabase is a database on a server that lives as long as the run.
type testDatabase struct {
	server *database.Server
	at     database.Database
	// db is the harness's own connection.
	db *sql.DB
}

func (h *harness) startDatabase(ctx context.Context, kind database.Kind) (d testDatabase, err error) {
	h.options.printf("starting %s", kind)
	d.server, err = database.Start(ctx, kind)
	if err != nil {
		return d, err
	}
	h.onClose(d.server.Stop)
	d.at, err = d.server.Create(ctx, "jepsen")
	if err != nil {
		return d, err
	}
	d.db, err = d.at.Open()
	if err == nil {
		h.onClose(d.db.Close)
	}
	return d, err
}

// withLedger enables the ledger in the URI of a sink.
func withLedger(uri string) string {
	if strings.Contains(uri, "?") {
		return uri + "&ledger=true"
	}
	return uri + "?tls=preferred&ledger=true" // for MySQL; the cluster would otherwise add the mode, and so store another URI
}
