package cli

import (
	"os"
	"os/signal"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	for _, name := range []string{"WEIR_SERVERS", "WEIR_DIR"} { // the tests are about flags
		_ = os.Unsetenv(name)
	}
	// The first signal.Notify of a process creates channels for the runtime. If a command made that call inside a synctest bubble,
	// they would belong to the bubble, and the runtime would crash on using them.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	goleak.VerifyTestMain(m)
}
