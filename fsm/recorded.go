package fsm

// RecordVerdict stores the result of a request that was decided outside the state machine, such as a failed check at a
// source, so that retries return it. It changes nothing else.
type RecordVerdict struct {
	Reason Reason
	Facts  Facts
}

// RecordFailure records a failure with a reason code of a source or sink. Plug-ins define those codes, so they have no [Reason].
// The verdict is stored as Malformed with the code among its facts, which no other Malformed verdict has. Use [Verdict.External]
// and [Verdict.Code] to read it.
func RecordFailure(code, detail string) *RecordVerdict {
	return &RecordVerdict{Reason: Malformed, Facts: externalFacts(truncateUTF8(code), truncateUTF8(detail))}
}

// External reports whether the verdict comes from [RecordFailure]. Its only other fact may be the node that failed.
func (v Verdict) External() bool {
	f := v.Facts
	f.Node = ""
	return v.Reason == Malformed && f.FailureCode() != "" && f == externalFacts(f.FailureCode(), f.Detail)
}

// Code returns the reason code that callers see.
func (v Verdict) Code() string {
	if v.External() {
		return v.Facts.FailureCode()
	}
	return v.Reason.String()
}

func (m *RecordVerdict) apply(s *State, _ entryContext) Verdict {
	return Verdict{Reason: m.Reason, Facts: m.Facts}
}
