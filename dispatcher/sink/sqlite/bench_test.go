package sqlite

import (
	"testing"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func BenchmarkWrite(b *testing.B) { sinktest.Bench(b, at(dbPath(b))) }
