package keycode_test

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

// A source encodes each row's primary key, and a user gives a split key as text. Encoded keys compare like their values,
// so a span can tell by comparing strings whether it owns a row.
func Example() {
	splitKey, err := keycode.Parse("100", []string{"bigint", "text"})
	if err != nil {
		fmt.Println(err)
		return
	}
	upper := fsm.Span{Start: splitKey}
	for _, customer := range []string{"99", "100"} {
		key, err := keycode.Encode([]dispatcher.Column{
			{Name: "customer", Type: "bigint", Value: dispatcher.Value{Kind: dispatcher.KindNumber, Text: customer}},
			{Name: "item", Type: "text", Value: dispatcher.Value{Kind: dispatcher.KindText, Text: "tea"}},
		})
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(keycode.Describe(key), "is in the upper span:", upper.Contains(key))
	}
	// Output:
	// (99,"tea") is in the upper span: false
	// (100,"tea") is in the upper span: true
}
