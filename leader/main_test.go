package leader

import (
	"testing"

	"go.uber.org/goleak"

	_ "github.com/weir-project/weir/internal/testing/oneprocessor"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
