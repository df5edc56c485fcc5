//go:build full

package serve

import (
	"os"
	"testing"
)

// TestMain lets tests start this binary as another process.
func TestMain(m *testing.M) {
	if os.Getenv(holderEnv) != "" {
		holdDir()
	}
	if how := os.Getenv(childEnv); how != "" {
		beChild(how)
	}
	os.Exit(m.Run())
}
