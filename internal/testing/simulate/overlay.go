package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// testing/synctest gives a test fake time, but not a reproducible run. The runtime still makes random choices, such as the
// order of maps and the case that a select takes, and its scheduler still depends on real time. A failure of one run in
// thousands could then not be debugged.
//
// Go has no option for this, so simulate patches copies of a few files of the runtime, and builds the tests with go build
// -overlay. The installed toolchain is not changed.

// seedVariable seeds the patched runtime's random choices inside a testing/synctest bubble.
const seedVariable = "WEIR_SIM_SEED"

// change is one text replacement in the runtime. old must occur exactly once, so that a new Go version fails the build
// instead of silently losing determinism.
type change struct{ file, old, text string }

// changes returns the patches that remove the runtime's dependence on real time and draw every choice in a bubble from one
// seeded stream: map order, select, simultaneous timers, package rand and, to explore interleavings, some scheduling
// decisions. The runtime's internal randomness is left alone, because it depends on the process's history. Without a seed,
// only the initial random state is fixed.
func changes() []change {
	return []change{
		{"rand.go", "	mp := getg().m\n	c := &mp.chacha8\n", `	if simState != 0 && getg().bubble != nil {
		return simNext()
	}
	mp := getg().m
	c := &mp.chacha8
`},
		{"rand.go", "	seed := &globalRand.seed\n	if len(startupRand) >= 16", `	seed := &globalRand.seed
	startupRand = nil
	seed[0] = 42
	if true {
	} else if len(startupRand) >= 16`},
		{"rand.go", "//go:linkname maps_rand", `// simState drives what goroutines in a bubble draw; 0: off.
var simState uint64

func simInit(digits string) {
	for i := 0; i < len(digits); i++ {
		simState = simState*10 + uint64(digits[i]-'0')
	}
	if len(digits) > 0 {
		simState = (simState+1)*0x9e3779b97f4a7c15 | 1
	}
}

//go:nosplit
func simNext() uint64 {
	simState += 0xa0761d6478bd642f
	hi, lo := bits.Mul64(simState, simState^0xe7037ed1a0b428db)
	return hi ^ lo
}

//go:nosplit
func simrandn(n uint32) uint32 {
	if simState != 0 && getg().bubble != nil {
		return uint32((uint64(uint32(simNext()>>32)) * uint64(n)) >> 32)
	}
	return cheaprandn(n)
}

//go:linkname maps_rand`},
		{"select.go", "j := cheaprandn(uint32(norder + 1))", "j := simrandn(uint32(norder + 1))"},
		{"time.go", "t.rand = cheaprand()", "t.rand = simrandn(1 << 31)"},
		// A mutex enters starvation mode after a millisecond of real time.
		{"sema.go", "func internal_sync_nanotime() int64 {\n", "func internal_sync_nanotime() int64 {\n	if simState != 0 {\n		return 1\n	}\n"},
		// sysmon preempts goroutines and hands off processors based on real time.
		{"proc.go", "	if haveSysmon {\n", "	if haveSysmon && simState == 0 {\n"},
		// Threads are created at unpredictable times, and their allocations shift later heap addresses. With LockOSThread
		// disabled, one thread is enough.
		{"proc.go", "	gp := getg()\n	gp.m.lockedg.set(gp)\n", "	gp := getg()\n	if simState != 0 {\n		return\n	}\n	gp.m.lockedg.set(gp)\n"},
		// Without garbage collection every allocation touches new memory, and page faults would take a quarter of the time.
		{"mem_linux.go", "	if debug.disablethp != 0 {\n", "	sysHugePageOS(v, n)\n	if debug.disablethp != 0 {\n"},
		// The collector also adapts the initial size of stacks. Without it, growing them would take a tenth of the time.
		{"stack.go", "var startingStackSize uint32 = fixedStack\n", "var startingStackSize uint32 = 16 << 10\n"},
		{"proc.go", "\n	goenvs()\n", "\n	goenvs()\n	simInit(gogetenv(\"" + seedVariable + "\"))\n"},
		{
			"proc.go", "	if randomizeScheduler && next && randn(2) == 0 {\n",
			"	if (randomizeScheduler && next && randn(2) == 0) || (simState != 0 && next && gp.bubble != nil && simNext()&3 == 0) {\n",
		},
	}
}

// writeOverlay patches copies of the local runtime's files into dir and returns the file for go build -overlay.
func writeOverlay(dir string) (string, error) {
	out, err := exec.Command("go", "env", "GOROOT").Output() //nolint:noctx // returns immediately
	if err != nil {
		return "", fmt.Errorf("find GOROOT: %w", err)
	}
	source := filepath.Join(strings.TrimSpace(string(out)), "src", "runtime")
	texts := map[string]string{}
	for _, c := range changes() {
		text, known := texts[c.file]
		if !known {
			data, err := os.ReadFile(filepath.Join(source, c.file))
			if err != nil {
				return "", fmt.Errorf("read the runtime: %w", err)
			}
			text = string(data)
		}
		if n := strings.Count(text, c.old); n != 1 {
			return "", fmt.Errorf("%s of %s has this text %d times, should be once: "+
				"adapt changes() in internal/testing/simulate to this version of Go\n%s",
				filepath.Join(source, c.file), runtime.Version(), n, c.old)
		}
		texts[c.file] = strings.Replace(text, c.old, c.text, 1)
	}
	replace := map[string]string{}
	for file, text := range texts {
		changed := filepath.Join(dir, file)
		if err := os.WriteFile(changed, []byte(text), 0o600); err != nil {
			return "", fmt.Errorf("write a patched file of the runtime: %w", err)
		}
		replace[filepath.Join(source, file)] = changed
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	path := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	return path, nil
}
