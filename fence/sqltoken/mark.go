package sqltoken

import "context"

// Marker keeps a short text, the mark, in a guard's fence row. The mark commits together with the resume position, and passes
// to the next owner of any part of the range. It suits facts about the written data that the position does not express.
type Marker interface {
	// Inherit is called in a claim's transaction for each unreleased row of the run that overlaps the range, once that row's
	// owner can no longer write. The mark is empty if the owner had no Marker. An error fails the claim.
	Inherit(mark string, resume Position) error
	// Mark returns the mark to store, which must have no spaces. [Guard.Guarded] calls it after the transaction's other writes.
	Mark() string
}

// SetMarker must be called before the first claim.
func (g *Guard) SetMarker(m Marker) { g.marker = m }

// InheritFrom passes the marks of another table to the guard's Marker. Call it from [Config.Prepare] if the guard takes over that
// table's data, as after a rename. The other table's owners must have finished writing that data.
func (g *Guard) InheritFrom(ctx context.Context, tx Tx, table string) error {
	rows, err := store{tx: tx, dialect: g.cfg.Dialect, table: table}.overlapping(ctx, Range{})
	if err != nil {
		return err
	}
	return g.inheritMarks(rows)
}

func (g *Guard) mark() string {
	if g.marker == nil {
		return ""
	}
	return g.marker.Mark()
}

func (g *Guard) inheritMarks(overlapping []row) error {
	for _, r := range overlapping {
		if g.marker == nil || r.released || r.owner.Run != g.cfg.Owner.Run {
			continue
		}
		if err := g.marker.Inherit(r.mark, r.resume); err != nil {
			return err
		}
	}
	return nil
}
