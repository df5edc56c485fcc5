package replica

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

// RawLoader is a [Loader] that loads the format of a [dispatcher.RawPage].
type RawLoader interface {
	// LoadRaw has the effect and the errors of Load for the page's decoded rows. It calls proceed between its statements.
	LoadRaw(ctx context.Context, s Session, tbl *Layout, page *dispatcher.RawPage, proceed func() error) error
}

// AcceptsRawPages implements [dispatcher.RawPageWriter].
func (w *Writer) AcceptsRawPages() bool {
	_, ok := w.cfg.Database.Rows.(RawLoader)
	return ok
}

// writeRaw loads a page as it is if the decoded rows would be loaded with all of their columns. Otherwise it decodes them. The
// checks of the table depend only on the names and types of columns, so the sample stands for all rows.
func (bw *batchWriter) writeRaw(ctx context.Context, tx sqltoken.Tx, page *dispatcher.RawPage, allow func() error) error {
	d := bw.cfg.Database
	tbl, _, err := bw.checks.checkRows(ctx, tx, []dispatcher.Change{page.Sample})
	if err != nil {
		return err
	}
	loader, ok := d.Rows.(RawLoader)
	if ok && tbl != nil && !bw.pace.isReduced() && !slices.ContainsFunc(tbl.Columns, func(c Column) bool { return c.Generated }) {
		// A slow table takes many seconds for a page, and the dispatcher counts a write without lease checks as stalled.
		proceed := func() error {
			bw.pace.noteProgress()
			return allow()
		}
		var loaded bool
		err := bw.pace.measure(page.Rows, func() (err error) {
			loaded, err = d.tryLoad(tx, tbl, &page.Sample, func(_ Loader, s Session) error { return loader.LoadRaw(ctx, s, tbl, page, proceed) })
			return err
		})
		if loaded || err != nil {
			return err
		}
	}
	changes, err := page.Decode()
	if err != nil {
		return err
	}
	return bw.writeChanges(ctx, tx, changes, true, allow)
}
