package sqltoken

// row is a fence row.
type row struct {
	span     Range
	token    Token
	owner    Owner
	resume   Position
	released bool
}

// plan is the set of changes that a claim makes to its table's fence rows.
type plan struct {
	remove []row // the overlapping rows
	insert []row // their remainders, and the claimant's row
	resume Position
}

// planClaim validates a claim and computes its changes. overlapping holds the disjoint rows that overlap own.span, sorted by
// start key. own.resume is the requested start; the plan resumes later only if rows of the same run cover the whole span.
func planClaim(table string, own row, overlapping []row) (plan, error) {
	// Check for foreign owners first. Their tokens are not comparable with ours, and a StaleError would make the scheduler
	// place the span again indefinitely.
	for _, r := range overlapping {
		if !r.released && (r.owner.Cluster != own.owner.Cluster || r.owner.Changefeed != own.owner.Changefeed) {
			return plan{}, &OtherOwnerError{Table: table, Owner: r.owner}
		}
	}
	for _, r := range overlapping {
		if r.token.Compare(own.token) > 0 {
			return plan{}, &StaleError{Table: table, Own: own.token, Found: r.token, Holder: r.owner.Session}
		}
	}
	p := plan{remove: overlapping}
	for _, r := range overlapping {
		p.insert = append(p.insert, remainders(r, own.span)...)
	}
	own.resume = resumeAt(own, overlapping)
	p.insert = append(p.insert, own)
	p.resume = own.resume
	return p, nil
}

// remainders returns the parts of r outside cut. They keep r's token, owner and resume position, so that a later claim loses
// no progress and older tokens stay rejected.
func remainders(r row, cut Range) []row {
	var left []row
	if r.span.Start < cut.Start {
		part := r
		part.span.End = cut.Start
		left = append(left, part)
	}
	if cut.End != "" && (r.span.End == "" || cut.End < r.span.End) {
		part := r
		part.span.Start = cut.End
		left = append(left, part)
	}
	return left
}

func resumeAt(own row, overlapping []row) Position {
	lowest, first := Position{}, true
	cursor, covered := own.span.Start, false
	for _, r := range overlapping {
		if covered || r.released || r.owner.Run != own.owner.Run || r.span.Start > cursor {
			break
		}
		if first || r.resume.Compare(lowest) < 0 {
			lowest, first = r.resume, false
		}
		cursor = r.span.End
		covered = cursor == "" || (own.span.End != "" && cursor >= own.span.End)
	}
	if covered && lowest.Compare(own.resume) > 0 {
		return lowest
	}
	return own.resume
}
