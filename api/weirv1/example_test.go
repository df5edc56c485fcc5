package weirv1_test

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/weir-project/weir/api/weirv1"
)

// The HTTP API takes the same messages as JSON.
func Example() {
	body := `{
		"header": {"request_id": "move-7"},
		"operator": {"kind": "OPERATOR_KIND_MOVE", "dispatcher": 7, "from": "n1", "to": "n2"}
	}`
	var req weirv1.AdmitOperatorRequest
	if err := protojson.Unmarshal([]byte(body), &req); err != nil {
		fmt.Println(err)
		return
	}
	op := req.GetOperator()
	fmt.Println(weirv1.Operators_AdmitOperator_FullMethodName)
	fmt.Println(op.GetKind(), op.GetDispatcher(), op.GetFrom(), op.GetTo())
	// Output:
	// /weir.v1.Operators/AdmitOperator
	// OPERATOR_KIND_MOVE 7 n1 n2
}
