package mutants

// requestMutants break request deduplication.
func requestMutants() []mutant {
	const file = "fsm/request.go"
	return []mutant{
		{
			id: "verdicts-not-looked-up", rules: []string{"invariant 16", "B75"},
			breaks: "a retried request is applied again",
			file:   file,
			old:    "known, ok := s.Request(p.Request); ok {",
			new:    "known, ok := s.Request(p.Request); ok && !known.Verdict.OK() {",
			catchers: []catcher{
				test("TestHazard_ALateRetryIsRejectedNotRepeated"), test("TestHazard_StaleTermDoesNotConsumeTheRequestID"),
				test("TestHazard_AnIDWithAnotherBodyIsRejected"), test("TestField_B01"), script("requests"),
			},
		},
		{
			id: "entry-up-to-the-unknown", rules: []string{"unknown-command"},
			breaks: "an entry is applied up to a command that this version does not know",
			file:   "fsm/logcodec/entry.go",
			old:    "\t\tif err != nil {\n\t\t\treturn e, err\n\t\t}\n\t\te.Proposals",
			new: "\t\tif unknown := (*UnknownCommandError)(nil); errors.As(err, &unknown) {\n\t\t\treturn e, nil\n\t\t}\n" +
				"\t\tif err != nil {\n\t\t\treturn e, err\n\t\t}\n\t\te.Proposals",
			catchers: []catcher{test("TestHazard_AnUnknownCommandStopsTheEntryBeforeItBegins")},
		},
		{
			id: "other-body", rules: []string{"late-retry", "invariant 16"},
			breaks:   "a different request with a used id gets the first one's verdict",
			file:     file,
			old:      "if known.Body != body {",
			new:      "if known.Body.A == 0 {",
			catchers: []catcher{test("TestHazard_AnIDWithAnotherBodyIsRejected"), script("requests")},
		},
		{
			id: "floor-not-raised", rules: []string{"late-retry", "invariant 16"},
			breaks:   "a retry whose verdict was evicted is applied again",
			file:     file,
			old:      "s.meta.RequestFloorMS = max(s.meta.RequestFloorMS, oldest.TimeMS+1)",
			new:      "s.meta.RequestFloorMS = max(s.meta.RequestFloorMS, oldest.TimeMS)",
			catchers: []catcher{test("TestHazard_ALateRetryIsRejectedNotRepeated"), script("requests")},
		},
		{
			id: "stale-term-remembered", rules: []string{"late-retry"},
			breaks:   "a STALE_TERM rejection consumes the request id",
			file:     "fsm/apply.go",
			old:      "\tif v.Reason != Accepted {\n\t\tv.Index = e.Index\n",
			new:      "\tif v.Reason != Accepted {\n\t\tv.Index = e.Index\n\t\ts.storeVerdict(p, body, v)\n",
			catchers: []catcher{test("TestHazard_StaleTermDoesNotConsumeTheRequestID"), script("requests"), script("terms")},
		},
		{
			id: "time-of-the-future", rules: []string{"late-retry"},
			breaks: "a request from the future is accepted, and its eviction makes all others too old",
			file:   file,
			old:    "p.RequestTimeMS > now {",
			new:    "p.RequestTimeMS > now+1<<40 {",
			catchers: []catcher{
				test("TestHazard_ALateRetryIsRejectedNotRepeated"), test("TestHazard_StaleTermDoesNotConsumeTheRequestID"),
				test("TestHazard_AnIDWithAnotherBodyIsRejected"), script("requests"),
			},
		},
		{
			id: "rejections-not-stored", rules: []string{"late-retry", "invariant 16"},
			breaks: "a retry of a rejected request is decided again, and may be admitted",
			file:   file,
			old:    "if p.Request == \"\" {\n\t\treturn\n\t}\n\ts.meta.LastRequest++",
			new:    "if p.Request == \"\" || !v.OK() {\n\t\treturn\n\t}\n\ts.meta.LastRequest++",
			catchers: []catcher{
				test("TestHazard_ALateRetryIsRejectedNotRepeated"), test("TestHazard_StaleTermDoesNotConsumeTheRequestID"),
				test("TestHazard_AnIDWithAnotherBodyIsRejected"), test("TestField_B01"), script("requests"),
			},
		},
	}
}
