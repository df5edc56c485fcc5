package mysql

import (
	"testing"

	"github.com/weir-project/weir/dispatcher/sink/internal/sinktest"
)

func TestGeneratedColumnsAreLeftToTheSink(t *testing.T) { sinktest.GeneratedColumns(t, newFixture(t)) }
