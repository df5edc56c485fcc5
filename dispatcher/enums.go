package dispatcher

import "context"

// EnumReader is a [Reader] that can list the labels of its table's enums, so that a sink with enums of its own can add new ones.
type EnumReader interface {
	// EnumLabels returns the current labels in order, by the name of each column that holds an enum. It may be called concurrently
	// with Next.
	EnumLabels(ctx context.Context) (map[string][]string, error)
}

// enumLabels binds the reader's EnumLabels to a sink call. It returns nil if the reader has none.
func (b *batcher) enumLabels(ctx context.Context) func() (map[string][]string, error) {
	r, ok := b.prefetch.reader.(EnumReader)
	if !ok {
		return nil
	}
	return func() (map[string][]string, error) { return r.EnumLabels(ctx) }
}
