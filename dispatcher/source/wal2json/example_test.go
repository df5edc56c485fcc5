package wal2json_test

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
)

// This example reads one table from a file with two transactions: an insert, and an update that changes the row's key. A
// program that embeds the node runtime returns the Source from [dispatcher.Config.Sources] instead of opening readers itself.
func Example() {
	if err := printOrders(context.Background()); err != nil {
		fmt.Println(err)
	}
	// Output:
	// 256/rows: upsert (1)
	// 512/rows: delete (1)
	// 512/rows: upsert (2)
}

func printOrders(ctx context.Context) error {
	source, err := wal2json.New(wal2json.Config{})
	if err != nil {
		return err
	}
	reader, err := source.Open(ctx, dispatcher.SourceSpec{
		URI:   "wal2json:testdata/example.ndjson",
		Table: dispatcher.TableName{Schema: "public", Name: "orders"}, Span: fsm.WholeTable(),
	})
	if err != nil {
		return err
	}
	defer func() { _ = reader.Close() }()
	for {
		tx, err := reader.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, change := range tx.Changes {
			fmt.Printf("%v: %v %s\n", tx.Position, change.Op, keycode.Describe(change.Key))
		}
	}
}
