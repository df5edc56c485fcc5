package plane

import (
	"cmp"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fsm"
)

// admissionLogger logs admitted operators and administrative requests with their requester.
type admissionLogger struct{ log hclog.Logger }

func (a admissionLogger) record(proposals []fsm.Proposal, verdicts []fsm.Verdict) {
	if !a.log.IsInfo() {
		return
	}
	for i := range min(len(proposals), len(verdicts)) {
		if verdicts[i].OK() {
			a.accepted(&proposals[i], &verdicts[i])
		}
	}
}

func (a admissionLogger) accepted(p *fsm.Proposal, v *fsm.Verdict) {
	switch c := p.Command.(type) {
	case *fsm.AdmitOperator:
		a.write("operator admitted", p, v, operatorFields(c, &v.Facts))
	case *fsm.AdmitMany:
		if len(c.Items) > maxLoggedItems {
			a.write("operators admitted", p, v, batchFields(v.Items))
			return
		}
		for i := range min(len(c.Items), len(v.Items)) {
			if v.Items[i].Reason == fsm.Accepted {
				a.write("operator admitted", p, v, operatorFields(&c.Items[i], &v.Items[i].Facts))
			}
		}
	case *fsm.Tick, *fsm.AdvanceCheckpoint, *fsm.ReportPlacements, *fsm.ReportBarrier:
		// Routine protocol traffic would drown the requests.
	default:
		fields := withText([]any{"command", c.Kind().String()}, "changefeed", v.Facts.Changefeed)
		if v.Facts.Operator != 0 {
			fields = append(fields, "operator", v.Facts.Operator.String())
		}
		a.write("request admitted", p, v, withText(fields, "node", string(v.Facts.Node)))
	}
}

func (a admissionLogger) write(message string, p *fsm.Proposal, v *fsm.Verdict, fields []any) {
	fields = withText(append(fields, "by", hclog.Quote(p.By), "index", v.Index), "request_id", string(p.Request))
	if v.Replayed { // logged too, because the first attempt may have timed out before its verdict
		fields = append(fields, "replayed", true)
	}
	a.log.Info(message, fields...)
}

// maxLoggedItems is the largest batch whose operators are logged one by one. Writing a log line costs as much as admitting
// the operator.
const maxLoggedItems = 64

func batchFields(items []fsm.Item) []any {
	var admitted int
	var first, last fsm.OpID
	for i := range items {
		if items[i].Reason == fsm.Accepted {
			admitted, last = admitted+1, items[i].Facts.Operator
			first = cmp.Or(first, last)
		}
	}
	return []any{"admitted", admitted, "rejected", len(items) - admitted, "first", first.String(), "last", last.String()}
}

func operatorFields(c *fsm.AdmitOperator, f *fsm.Facts) []any {
	fields := []any{"kind", c.Op.String(), "operator", f.Operator.String(), "dispatcher", uint64(f.Dispatcher)}
	return withText(withText(fields, "from", string(c.From)), "to", string(c.To))
}

// withText appends a field unless it is empty. The text comes from clients and is quoted.
func withText(fields []any, key, text string) []any {
	if text == "" {
		return fields
	}
	return append(fields, key, hclog.Quote(text))
}
