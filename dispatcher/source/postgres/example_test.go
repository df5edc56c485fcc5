package postgres_test

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
)

// This example prepares a database and follows one table, as a node does. A program that embeds
// the node runtime returns the Source from [dispatcher.Config.Sources] instead of opening readers itself.
// The example needs a server with wal_level = logical.
func Example() {
	if err := followOrders(context.Background()); err != nil {
		fmt.Println(err)
	}
}

func followOrders(ctx context.Context) error {
	const admin, uri = "postgres://postgres@localhost/app", "postgres://weir@localhost/app"
	if err := postgres.Install(ctx, admin); err != nil { // once for each database
		return err
	}
	// The slot retains WAL until it is dropped with DropSlot.
	anchor, err := postgres.Begin(ctx, uri, "prod", "orders")
	if err != nil {
		return err
	}
	source, err := postgres.New(postgres.Config{})
	if err != nil {
		return err
	}
	reader, err := source.Open(ctx, dispatcher.SourceSpec{
		URI: uri, Cluster: "prod", Changefeed: "orders",
		Table: dispatcher.TableName{Schema: "public", Name: "orders"}, Span: fsm.WholeTable(),
		Start:   anchor.Start, // first the existing rows, then their changes
		Tracked: &dispatcher.Tracked{Gaps: []dispatcher.Gap{{Span: fsm.WholeTable()}}},
	})
	if err != nil {
		return err
	}
	defer func() { _ = reader.Close() }()
	for {
		tx, err := reader.Next(ctx)
		if err != nil {
			return err
		}
		rows := len(tx.Changes)
		if tx.More != nil { // the transaction is too large for memory
			err := tx.More(ctx, func(chunk []dispatcher.Change) error {
				rows += len(chunk)
				return nil
			})
			if err != nil {
				return err
			}
		}
		fmt.Println(rows, "changes up to", tx.Position)
	}
}

func ExampleSlotName() {
	fmt.Println(postgres.SlotName("prod", "orders"))
	// Output: weir_prod_orders_39dc7273
}
