package bubble

import (
	"flag"
	"testing"
	"time"

	"go.uber.org/goleak"
)

var (
	timeFlag     = flag.Duration("bubble.time", 20*time.Second, "fake time during which each random schedule injects faults")
	logFlag      = flag.String("bubble.log", "", "log level; empty disables logging")
	timelineFlag = flag.Bool("bubble.timeline", false, "print the whole timeline of each world")
	troubleFlag  = flag.String("bubble.trouble", "", "run only the random worlds that have these troubles, such as 'poison shard,zone lost'")
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
