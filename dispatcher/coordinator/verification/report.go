package verification

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
)

// report describes the verification's progress, or its result.
func (v *verification) report(done bool) *weirv1.VerifyChangefeedResponse {
	v.mu.Lock()
	defer v.mu.Unlock()
	resp := &weirv1.VerifyChangefeedResponse{Done: done, Total: uint32(len(v.tables))}
	var listed []*weirv1.TableVerification
	for _, t := range v.tables {
		resp.Rows += t.found.GetRows()
		resp.EstimatedRows += t.found.GetEstimatedRows()
		switch t.found.GetVerdict() {
		case weirv1.TableVerdict_TABLE_VERDICT_EQUAL:
			resp.Equal++
		case weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT:
			resp.Different++
		case weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED:
			resp.NotCompared++
		case weirv1.TableVerdict_TABLE_VERDICT_UNSPECIFIED:
		}
		if done || (t.begun && t.found.GetVerdict() == 0) {
			listed = append(listed, t.found)
		}
	}
	slices.SortFunc(listed, func(a, b *weirv1.TableVerification) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(a.GetTable().GetSchema(), b.GetTable().GetSchema()),
			cmp.Compare(a.GetTable().GetName(), b.GetTable().GetName()))
	})
	for i, t := range listed[:min(len(listed), maxReportedTables)] {
		t = proto.CloneOf(t)
		if i >= maxReportedTables/2 { // keeps the response below gRPC's default limit of 4 MiB
			t.Differences = t.GetDifferences()[:min(len(t.GetDifferences()), maxDifferences/10)]
		}
		resp.Tables = append(resp.Tables, t)
	}
	return resp
}

func urgency(t *weirv1.TableVerification) int {
	switch {
	case t.GetVerdict() == weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT:
		return 3
	case t.GetVerdict() == weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED:
		return 2
	case t.GetRepairedRows() > 0 || t.GetCopiedAgain():
		return 1
	default:
		return 0
	}
}
