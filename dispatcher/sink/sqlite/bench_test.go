package sqlite

import (
	"testing"

	"github.com/weir-project/weir/internal/replication/sinktest"
)

func BenchmarkWrite(b *testing.B) { sinktest.Bench(b, at(dbPath(b))) }
