package replica

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/copybinary"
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

// binaryPages decides whether the writer asks for binary pages. It does once it has loaded a raw page whose columns would allow
// that. A binary page cannot be decoded, so one that is not loaded must be read again, and the writer then asks for no more.
type binaryPages struct {
	wanted atomic.Bool
	failed bool
}

func (b *binaryPages) giveUp() {
	b.failed = true
	b.wanted.Store(false)
}

// WantsBinaryPages implements [dispatcher.RawPageWriter].
func (w *Writer) WantsBinaryPages() bool { return w.batches.binary.wanted.Load() }

// takesBinary reports whether binary rows with the columns of sample are safe for the table.
func (l *Layout) takesBinary(sample *dispatcher.Change) bool {
	return !slices.ContainsFunc(sample.Columns, func(c dispatcher.Column) bool {
		have := l.Find(c.Name)
		return have == nil || !copybinary.IsSafe(have.Declared, c.Type)
	})
}

// writeRaw loads a page as it is if the decoded rows would be loaded with all of their columns. Otherwise it decodes them.
func (bw *batchWriter) writeRaw(ctx context.Context, tx sqltoken.Tx, page *dispatcher.RawPage, allow func() error) error {
	write := bw.loadText
	if page.Binary != nil {
		write = bw.loadBinary
	}
	if loaded, err := write(ctx, tx, page, allow); loaded || err != nil {
		return err
	}
	changes, err := page.Decode()
	if err != nil {
		return err
	}
	return bw.writeChanges(ctx, tx, changes, true, allow)
}

// checkSample checks the table against a page. The checks depend only on the names and types of columns, so the sample stands for
// all rows.
func (bw *batchWriter) checkSample(ctx context.Context, tx sqltoken.Tx, page *dispatcher.RawPage) (*Layout, error) {
	tbl, _, err := bw.checks.checkRows(ctx, tx, []dispatcher.Change{page.Sample})
	return tbl, err
}

func (bw *batchWriter) loadText(ctx context.Context, tx sqltoken.Tx, page *dispatcher.RawPage, allow func() error) (loaded bool, err error) {
	tbl, err := bw.checkSample(ctx, tx, page)
	if err != nil || tbl == nil {
		return false, err
	}
	loaded, err = bw.loadRaw(ctx, tx, tbl, page, allow)
	bw.binary.wanted.Store(loaded && !bw.binary.failed && tbl.takesBinary(&page.Sample))
	return loaded, err
}

func (bw *batchWriter) loadBinary(ctx context.Context, tx sqltoken.Tx, page *dispatcher.RawPage, allow func() error) (loaded bool, err error) {
	tbl, err := bw.checkSample(ctx, tx, page)
	if err == nil && tbl != nil && !bw.binary.failed && tbl.takesBinary(&page.Sample) {
		loaded, err = bw.loadRaw(ctx, tx, tbl, page, allow)
	}
	if errors.Is(err, ErrFallBack) {
		bw.loads = 0 // the same rows may load as text
	}
	if loaded {
		// Only the load has locked the table, so someone may have changed a column's type just before it.
		tbl, err = bw.checkSample(ctx, tx, page)
		loaded = err == nil && tbl != nil && tbl.takesBinary(&page.Sample)
	}
	if (err == nil && !loaded) || errors.Is(err, ErrFallBack) {
		bw.binary.giveUp()
	}
	return loaded, err
}

func (bw *batchWriter) loadRaw(
	ctx context.Context, tx sqltoken.Tx, tbl *Layout, page *dispatcher.RawPage, allow func() error,
) (loaded bool, err error) {
	d := bw.cfg.Database
	loader, ok := d.Rows.(RawLoader)
	if !ok || bw.pace.isReduced() || slices.ContainsFunc(tbl.Columns, func(c Column) bool { return c.Generated }) {
		return false, nil
	}
	// A slow table takes many seconds for a page, and the dispatcher counts a write without lease checks as stalled.
	proceed := func() error {
		bw.pace.noteProgress()
		return allow()
	}
	err = bw.pace.measure(page.Rows, func() (err error) {
		loaded, err = d.tryLoad(tx, tbl, &page.Sample, func(_ Loader, s Session) error { return loader.LoadRaw(ctx, s, tbl, page, proceed) })
		return err
	})
	return loaded, err
}
