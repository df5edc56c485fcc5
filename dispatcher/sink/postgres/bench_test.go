//go:build full

package postgres

import (
	"testing"

	"github.com/weir-project/weir/internal/replication/sinktest"
)

func BenchmarkWrite(b *testing.B) { sinktest.Bench(b, newFixture(b)) }
