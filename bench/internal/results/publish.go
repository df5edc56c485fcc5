package results

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Publish writes performance/NAME.json and performance/NAME.svg under docs, and replaces the text between <!-- NAME --> and
// <!-- /NAME --> in performance.md. Metrics of an earlier run that this run did not measure are kept.
func (r *Report) Publish(docs string) error {
	base, pagePath := filepath.Join(docs, "performance", r.Name), filepath.Join(docs, "performance.md")
	all, err := r.mergeInto(base + ".json")
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(all, "", " ")
	if err != nil {
		return fmt.Errorf("encode the results: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(base), 0o750); err != nil {
		return err
	}
	if err := errors.Join(write(base+".json", string(data)+"\n"), write(base+".svg", all.Plot())); err != nil {
		return err
	}
	page, err := os.ReadFile(pagePath)
	if err != nil {
		return err
	}
	begin, end := "<!-- "+r.Name+" -->\n", "<!-- /"+r.Name+" -->\n"
	before, rest, _ := strings.Cut(string(page), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("%s lacks the lines %q and %q; add them where the table belongs", pagePath, begin, end)
	}
	block := fmt.Sprintf("![Weir's advantage over %s](performance/%s.svg)\n\n%s\nMedians and ranges on %s; [all rounds](performance/%[2]s.json).\n",
		r.Baseline, r.Name, all.table(false), r.Machine)
	return write(pagePath, before+begin+block+end+after)
}

// mergeInto returns the report stored at path, updated with r. Results from another machine or baseline are dropped.
func (r *Report) mergeInto(path string) (*Report, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	var old Report
	if err == nil {
		err = json.Unmarshal(data, &old)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s; delete it to start over: %w", path, err)
	}
	if old.Machine != r.Machine || old.Baseline != r.Baseline {
		return r, nil
	}
	for _, m := range r.Metrics {
		if i := old.index(m.Name); i >= 0 {
			old.Metrics[i] = m
		} else {
			old.Metrics = append(old.Metrics, m)
		}
	}
	return &old, nil
}

func write(path, text string) error {
	return os.WriteFile(path, []byte(text), 0o644) //nolint:gosec // documentation is public
}
