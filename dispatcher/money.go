package dispatcher

import "context"

// PrintedMoneyScale is the number of decimals with which a source prints PostgreSQL's type money, whatever its currency.
const PrintedMoneyScale = 2

// MoneySink is a [Sink] that stores PostgreSQL's type money as such. A value of that type is only a count of minor units, to which
// each database gives the decimals of its own currency. Any other sink is taken to store the printed text.
type MoneySink interface {
	// MoneyScale returns the number of decimals that the database gives a money value.
	MoneyScale(ctx context.Context, uri string) (int, error)
}

// MoneyScaler lets a source ask about its sink.
type MoneyScaler interface {
	// SinkMoneyScale returns the number of decimals that the sink gives a money value; see [MoneySink].
	SinkMoneyScale(ctx context.Context) (int, error)
}

// SinkMoneyScale implements [MoneyScaler].
func (a *assignment) SinkMoneyScale(ctx context.Context) (int, error) {
	sink, err := a.node.cfg.Sinks(a.work.Sink)
	if s, ok := sink.(MoneySink); ok && err == nil {
		return s.MoneyScale(ctx, a.work.Sink)
	}
	return PrintedMoneyScale, err
}
