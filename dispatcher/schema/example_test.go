package schema_test

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher/schema"
)

// An event trigger has logged a statement and the table that it changed. The change tells a sink what to do to the replica.
func Example() {
	message := schema.ParseMessage(`{"tag": "ALTER TABLE", "object": "shop.orders",
		"sql": "ALTER TABLE orders ADD COLUMN note varchar(20) DEFAULT 'none'"}`)
	change := message.Change()
	fmt.Println(change.Kind, change.Tables[0])
	for _, action := range change.Actions {
		if action.Kind == schema.ActionAddColumn {
			fmt.Printf("add %s as %s, filled with %q\n", action.Column.Name, action.Column.Type, action.Column.Default.Text)
		}
	}
	// Output:
	// alter table shop.orders
	// add note as character varying(20), filled with "none"
}

// A statement that a replica cannot follow is never ignored.
func ExampleMessage_Change_unsupported() {
	change := schema.ParseMessage("CREATE TABLE archive AS SELECT * FROM orders").Change()
	fmt.Println(change.Kind)
	fmt.Println(change.Why)
	// Output:
	// unsupported
	// its columns and rows come from a query, and the log does not carry those rows as changes
}
