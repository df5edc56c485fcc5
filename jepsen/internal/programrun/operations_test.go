package programrun

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/jepsen/internal/program"
)

func TestEachOperationOfTheVocabularyIsPerformed(t *testing.T) {
	r := &run{}
	assert.ElementsMatch(t, program.Operations(), slices.AppendSeq(slices.Collect(maps.Keys(r.routine())), maps.Keys(r.faults(0))))
}
