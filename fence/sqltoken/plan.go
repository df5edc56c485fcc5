package sqltoken

// row is a fence row.
type row struct {
	span     Range
	token    Token
	owner    Owner
	resume   Position
	repeats  uint64 // see progress; a claim does not keep it
	mark     string // see Marker
	released bool
}

func (r row) progress() progress { return progress{resume: r.resume, repeats: r.repeats} }

// plan is the set of changes that a claim makes to its table's fence rows.
type plan struct {
	remove []row // the overlapping rows
	insert []row // their remainders, and the claimant's row
}

// checkClaim validates a claim. Here and below, overlapping holds the disjoint rows that overlap own.span, sorted by start key.
func checkClaim(table string, own row, overlapping []row) error {
	// Check for foreign owners first. Their tokens are not comparable with ours, and a StaleError would make the scheduler
	// place the span again indefinitely.
	for _, r := range overlapping {
		if !r.released && (r.owner.Cluster != own.owner.Cluster || r.owner.Changefeed != own.owner.Changefeed) {
			return &OtherOwnerError{Table: table, Owner: r.owner}
		}
	}
	for _, r := range overlapping {
		if r.token.Compare(own.token) > 0 {
			return &StaleError{
				Table: table, Own: own.token, Found: r.token, Holder: r.owner.Session, OtherCluster: r.owner.Cluster != own.owner.Cluster,
			}
		}
	}
	return nil
}

// planClaim computes the changes of a valid claim.
func planClaim(own row, overlapping []row) plan {
	p := plan{remove: overlapping}
	for _, r := range overlapping {
		p.insert = append(p.insert, remainders(r, own.span)...)
	}
	p.insert = append(p.insert, own)
	return p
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

// findResume returns the position up to which the owner's run has written all of its range. That is the lowest resume position of
// the overlapping rows, provided that they cover the range without a gap. Rows that are released or belong to another run count
// as gaps.
func findResume(own row, overlapping []row) Found {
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
	if !covered {
		return Found{}
	}
	return Found{Covered: true, Resume: lowest}
}
