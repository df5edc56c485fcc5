package dispatcher

import "errors"

// RawPage holds the rows of one page of a copy in the text format of PostgreSQL's COPY. A sink that loads this format can pass
// it on as it is, which saves building a [Change] for each row.
//
// Raw pages are used only if the reader is a [RawPageReader] and the writer is a [RawPageWriter]. A program that wraps either
// one to filter or transform rows therefore keeps seeing all of them as changes.
type RawPage struct {
	// Text is valid UTF-8 with one line for each of Rows rows, and is never empty. All rows lie within the page's gap. Booleans
	// are spelled true and false, and bytes are in the hex format of bytea.
	Text []byte
	// Binary replaces Text if a [RawPageWriter] has asked for it. It has the rows in COPY's binary format, without the header and
	// the trailer.
	Binary []byte
	Rows   int
	// Sample is one of the rows, or with Binary, a row of an earlier page. All have its columns and types, in the same order.
	Sample Change
	// Decode returns the rows as changes, for a sink that cannot load this page. With Binary, it returns [ErrBinaryPage].
	Decode func() ([]Change, error)
}

// RawPageReader is a [Reader] that can deliver the pages of a copy as [Transaction.Raw].
type RawPageReader interface {
	// AllowRawPages is called before the first Next. The reader may still deliver any page as changes.
	AllowRawPages()
	// AllowBinaryPages is called after it. The reader may deliver a [RawPage.Binary] whenever wanted has returned true.
	AllowBinaryPages(wanted func() bool)
}

// RawPageWriter is a [ReplicaWriter] that may accept [Batch.Raw]. It is separate, so that a wrapper that embeds a ReplicaWriter gets
// no rows that bypass it.
type RawPageWriter interface {
	// AcceptsRawPages reports whether Write does. It must then store exactly what it would for the decoded rows.
	AcceptsRawPages() bool
	// WantsBinaryPages reports whether the writer expects that it could load a binary page now. It is called concurrently with the
	// other methods. It must return false after a Write has failed with [ErrBinaryPage].
	WantsBinaryPages() bool
}

// ErrBinaryPage is the error of a Write that cannot load a binary page. The dispatcher then reads the page again.
var ErrBinaryPage = errors.New("a page in the binary format cannot be decoded")

// rowCount accepts a nil page.
func (p *RawPage) rowCount() int {
	if p == nil {
		return 0
	}
	return p.Rows
}

// negotiateRawPages allows raw pages if both ends support them.
func (c *spanCopy) negotiateRawPages(reader Reader) {
	from, reads := reader.(RawPageReader)
	to, writes := c.tracker.(RawPageWriter)
	if !reads || !writes || !to.AcceptsRawPages() {
		return
	}
	from.AllowRawPages()
	from.AllowBinaryPages(to.WantsBinaryPages)
}
