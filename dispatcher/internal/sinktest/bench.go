package sinktest

import (
	"fmt"
	"testing"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Bench measures upserts, singly and at a node's default batch size.
func Bench(b *testing.B, p *Fixture) {
	for _, size := range []int{1, 500} {
		b.Run(fmt.Sprintf("%d rows", size), func(b *testing.B) {
			w := p.Open(b, p.Sink(b, Hooks{}), Target{Table: fmt.Sprintf("b%d", size), Run: uint64(b.N)})
			Claim(b, w, uint64(b.N), 1, fsm.Position{})
			for i := 0; b.Loop(); i++ {
				changes := make([]dispatcher.Change, size)
				for j := range changes {
					id := ID((i*size + j) % 20_000)
					changes[j] = Row(id, Typed("amount", "numeric(12,2)", "6.00"), Text("note", "some words of text"),
						Typed("at", "timestamp without time zone", "2026-12-01 13:10:18.351343"))
				}
				Write(b, w, uint64(i+1), changes...)
			}
			b.ReportMetric(float64(b.N*size)/b.Elapsed().Seconds(), "rows/s")
		})
	}
}
