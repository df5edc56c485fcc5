package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
)

// This example moves a dispatcher in the cluster of weir dev, and waits until it runs on its new node.
func Example() {
	c, err := client.New(client.Config{Addresses: []string{"127.0.0.1:7401"}, By: "example"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	admitted, err := c.AdmitOperator(ctx, &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: 1, FromAny: true, To: "n2",
	})
	if client.Reason(err) == "OPERATOR_EXISTS" {
		fmt.Println("another request came first:", err)
		return
	}
	if err != nil {
		fmt.Println(err)
		return
	}
	op, err := c.WaitOperator(ctx, admitted.GetOpId())
	fmt.Println(op.GetResult(), err)
}

// The class of an error says whether the request may have been applied, and so what to do next.
func ExampleError() {
	advise := func(err error) {
		e, ok := errors.AsType[*client.Error](err)
		switch {
		case !ok:
			fmt.Println(err)
		case e.Class == client.Unknown:
			fmt.Println("send it again with the id", e.RequestID)
		case e.Class == client.NotProposed:
			fmt.Println("nothing was applied; try again later")
		default:
			fmt.Println("do not retry:", e.Reason)
		}
	}
	advise(&client.Error{Class: client.Unknown, Reason: "OUTCOME_UNKNOWN", RequestID: "move-7"})
	advise(&client.Error{Class: client.NotProposed, Reason: "NO_LEADER"})
	advise(&client.Error{Class: client.Rejected, Reason: "OPERATOR_EXISTS"})
	// Output:
	// send it again with the id move-7
	// nothing was applied; try again later
	// do not retry: OPERATOR_EXISTS
}
