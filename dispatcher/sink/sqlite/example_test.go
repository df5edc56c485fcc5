package sqlite_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/fsm"
)

// This example hands a table from one writer to another, as the node runtime does when a dispatcher moves. The new owner
// continues from the position that the old one stored, and the old one can no longer write. A program that embeds the
// runtime returns the Sink from [dispatcher.Config.Sinks] instead of opening writers itself.
func Example() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := handOver(context.Background(), "sqlite:"+filepath.Join(dir, "replica.db")); err != nil {
		fmt.Println(err)
	}
	// Output:
	// the new owner resumes at 5/rows
	// the old owner is fenced: true
}

func handOver(ctx context.Context, uri string) error {
	sink, err := sqlite.New(sqlite.Config{})
	if err != nil {
		return err
	}
	spec := dispatcher.SinkSpec{
		URI: uri, Cluster: "prod", Changefeed: "orders", Run: 1,
		Table: dispatcher.TableName{Schema: "public", Name: "orders"}, Span: fsm.WholeTable(),
	}
	allow := func() error { return nil } // the runtime checks its lease here
	id := []dispatcher.Column{{Name: "id", Type: "integer", Value: dispatcher.Value{Kind: dispatcher.KindNumber, Text: "1"}}}
	batch := dispatcher.Batch{
		Changes: []dispatcher.Change{{Op: dispatcher.OpUpsert, PK: id, Columns: id}},
		Resume:  fsm.Position{TS: 5, Stage: fsm.StageRows},
	}

	oldOwner, err := sink.Open(ctx, spec)
	if err != nil {
		return err
	}
	defer func() { _ = oldOwner.Close() }()
	if _, err := oldOwner.Claim(ctx, dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, allow); err != nil {
		return err
	}
	if err := oldOwner.Write(ctx, batch, allow); err != nil { // creates the table
		return err
	}

	newOwner, err := sink.Open(ctx, spec)
	if err != nil {
		return err
	}
	defer func() { _ = newOwner.Close() }()
	resume, err := newOwner.Claim(ctx, dispatcher.Token{Epoch: 2, Claim: 1}, fsm.Position{}, allow)
	if err != nil {
		return err
	}
	fmt.Println("the new owner resumes at", resume)

	_, fenced := errors.AsType[*dispatcher.FencedError](oldOwner.Write(ctx, batch, allow))
	fmt.Println("the old owner is fenced:", fenced)
	return nil
}
