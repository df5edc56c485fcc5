package fsm

// RecordVerdict stores the result of a request that was decided outside the state machine, such as a failed check at a
// source, so that retries return it. It changes nothing else.
type RecordVerdict struct {
	Reason Reason
	Facts  Facts
}

// RecordFailure records a failure with a reason code of a source or sink. Those codes are an open set, so they are
// stored as a fact; [Verdict.Code] returns them.
func RecordFailure(code, detail string) *RecordVerdict {
	return &RecordVerdict{Reason: Malformed, Facts: Facts{Limit: truncateUTF8(code), Detail: truncateUTF8(detail)}}
}

// External reports whether the verdict comes from [RecordFailure]. Its only other fact may be the node that failed.
func (v Verdict) External() bool {
	f := v.Facts
	return v.Reason == Malformed && f.Limit != "" && f == Facts{Limit: f.Limit, Detail: f.Detail, Node: f.Node}
}

// Code returns the reason code that callers see.
func (v Verdict) Code() string {
	if v.External() {
		return v.Facts.Limit
	}
	return v.Reason.String()
}

func (m *RecordVerdict) apply(s *State, _ entryContext) Verdict {
	if v := s.RequireLevel(Level3); !v.OK() {
		return v
	}
	return Verdict{Reason: m.Reason, Facts: m.Facts}
}
