//go:build full

package postgres

import (
	"testing"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func BenchmarkWrite(b *testing.B) { sinktest.Bench(b, newFixture(b)) }
