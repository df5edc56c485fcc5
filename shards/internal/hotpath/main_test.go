//go:build full

package hotpath

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

var runs = flag.Int("runs", 3, "the number of separate runs, each with its own process and database servers")

// TestMain repeats the benchmarks in new processes. The rounds of one run share its servers, their files and the state of the machine, so they
// agree with each other much better than with those of the next run.
func TestMain(m *testing.M) {
	flag.Parse()
	if *runs <= 1 || flag.Lookup("test.bench").Value.String() == "" {
		os.Exit(m.Run())
	}
	var output bytes.Buffer
	for run := range *runs {
		fmt.Printf("Run %d of %d, with the median and the range of its rounds:\n", run+1, *runs)
		cmd := exec.Command(os.Args[0], append(os.Args[1:], "-runs=1")...)
		cmd.Stdout, cmd.Stderr = io.MultiWriter(os.Stdout, &output), os.Stderr
		if err := cmd.Run(); err != nil {
			log.Fatalf("run %d has failed: %v", run+1, err)
		}
	}
	fmt.Printf("\nThe median and the range of %d runs:\n", *runs)
	for _, f := range readFigures(output.String()) {
		f.print()
	}
}

// figure has a ratio and the rate of its baseline, for each round or for each run.
type figure struct {
	name          string
	ratios, bases []float64
}

// ofRounds drops the first round, which opens connections and claims shards.
func ofRounds(name string, rates, bases []float64) *figure {
	f := &figure{name: name, bases: bases[1:]}
	for round, rate := range rates[1:] {
		f.ratios = append(f.ratios, rate/f.bases[round])
	}
	return f
}

func (f *figure) print() {
	fmt.Printf("%-72s %.2f (%.2f–%.2f) of %.0f/s\n", f.name, median(f.ratios), slices.Min(f.ratios), slices.Max(f.ratios), median(f.bases))
}

var printed = regexp.MustCompile(`(?m)^(.+?) +([\d.]+) \(\S+\) of (\d+)/s$`)

// readFigures collects the medians that the runs have printed.
func readFigures(output string) (figures []*figure) {
	byName := map[string]*figure{}
	for _, line := range printed.FindAllStringSubmatch(output, -1) {
		f := byName[line[1]]
		if f == nil {
			f = &figure{name: line[1]}
			byName[f.name], figures = f, append(figures, f)
		}
		ratio, _ := strconv.ParseFloat(line[2], 64) // the pattern has checked both
		base, _ := strconv.ParseFloat(line[3], 64)
		f.ratios, f.bases = append(f.ratios, ratio), append(f.bases, base)
	}
	return figures
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
