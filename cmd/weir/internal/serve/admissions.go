package serve

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/control"
	"github.com/weir-project/weir/fsm"
)

// admissionLogger logs admitted operators and administrative requests with their requester. It wraps the proposer that
// the API and the scheduler share, so neither can bypass it.
type admissionLogger struct {
	control.Proposer
	log hclog.Logger
}

// Propose implements control.Proposer and server.Proposer.
func (a admissionLogger) Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	verdicts, err := a.Proposer.Propose(ctx, proposals...)
	if err != nil || !a.log.IsInfo() {
		return verdicts, err
	}
	for i := range min(len(proposals), len(verdicts)) {
		if verdicts[i].OK() {
			a.accepted(&proposals[i], &verdicts[i])
		}
	}
	return verdicts, nil
}

func (a admissionLogger) accepted(p *fsm.Proposal, v *fsm.Verdict) {
	switch c := p.Command.(type) {
	case *fsm.AdmitOperator:
		a.write("operator admitted", p, v, operatorFields(c, &v.Facts))
	case *fsm.AdmitMany:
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
