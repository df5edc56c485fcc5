// Package unresolved recognizes the requests that an agent must complete. The client needs that too, to wait for the agent.
package unresolved

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
)

// Is reports whether a request uses a field that has no counterpart in a command, such as a number of spans in place
// of split keys. Planning replaces those fields.
func Is(req proto.Message) bool {
	switch r := req.(type) {
	case TablesRequest:
		create, _ := req.(*weirv1.CreateChangefeedRequest)
		return r.GetValidation() != 0 || r.GetStartMode() != 0 || slices.ContainsFunc(r.GetTables(), needsKeys) ||
			r.GetExistingRows() != 0 || len(r.GetExclude()) > 0 || create.GetNewTables() != 0
	case *weirv1.UpdateChangefeedRequest:
		return r.GetValidate() || r.GetSink() != ""
	case *weirv1.ResumeChangefeedRequest:
		return r.GetValidate() || r.GetRecopy()
	case *weirv1.AdmitOperatorRequest:
		return len(r.GetOperator().GetSplitAt()) > 0
	default:
		return false
	}
}

// TablesRequest is a CreateChangefeedRequest or an AddTablesRequest.
type TablesRequest interface {
	GetTables() []*weirv1.TableSpec
	GetValidation() weirv1.Validation
	GetStart() *weirv1.Position
	GetStartMode() weirv1.StartMode
	GetExistingRows() weirv1.ExistingRows
	GetExclude() []string
}

func needsKeys(t *weirv1.TableSpec) bool { return t.GetSplitCount() > 0 || len(t.GetSplitAt()) > 0 }
