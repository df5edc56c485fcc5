package bubble

import (
	"flag"
	"testing"
	"time"

	"go.uber.org/goleak"

	_ "github.com/weir-project/weir/internal/oneprocessor"
)

// Run counts. The defaults suit go test; `make admit-race` uses the full counts.
var (
	seedFlag  = flag.Uint64("bubble.seed", 1, "seed of the random tests; 0: random")
	racesFlag = flag.Int("bubble.races", 40, "races of TestField_B01_TwoRacingAdmissions")
	lostFlag  = flag.Int("bubble.lost", 12, "in how many of them the leader must be lost between the two applies")
	leaseFlag = flag.Int("bubble.leases", 1, "seeds of each lease test")
	seedsFlag = flag.Int("bubble.seeds", 4, "seeds of the test of random schedules")
	timeFlag  = flag.Duration("bubble.time", 20*time.Second, "fake time during which each random schedule injects faults")
	oneFlag   = flag.Bool("bubble.one", false, "run only the seed's schedule, and print its result as JSON")
	logFlag   = flag.String("bubble.log", "", "log level; empty disables logging")
)

func TestMain(m *testing.M) {
	flag.Parse()
	goleak.VerifyTestMain(m)
}

// seed is the seed of this run. It is drawn outside of bubbles, where every clock starts at the same instant.
func seed(t *testing.T) uint64 {
	t.Helper()
	if *seedFlag != 0 {
		return *seedFlag
	}
	return uint64(time.Now().UnixNano()) & 0xffff_ffff
}
