package evidence

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// tail reads the end of a file, from the beginning of a line.
func tail(path string, most int64) (raw []byte, err error) {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open ledger: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return nil, fmt.Errorf("stat ledger: %w", err)
	}
	from := max(0, info.Size()-most)
	raw, err = io.ReadAll(io.NewSectionReader(file, from, most))
	if err != nil {
		return nil, fmt.Errorf("read ledger: %w", err)
	}
	if cut := bytes.IndexByte(raw, '\n'); from > 0 {
		raw = raw[cut+1:]
	}
	return raw, nil
}

// LastIsAttempt reports whether an agent's ledger ends with a call in flight.
func LastIsAttempt(path string) (bool, error) {
	raw, err := tail(path, 4<<10)
	if err != nil {
		return false, err
	}
	raw = bytes.TrimSuffix(raw, []byte("\n"))
	return bytes.HasPrefix(raw[bytes.LastIndexByte(raw, '\n')+1:], []byte(`{"event":"attempt"`)), nil
}

// CutOff counts the unfinished calls in an agent's ledger since the given time.
func CutOff(path string, since int64) (int, error) {
	raw, err := tail(path, 1<<20)
	if err != nil {
		return 0, err
	}
	n := 0
	seen := map[string]bool{}
	lines := bytes.Split(raw, []byte("\n"))
	for _, line := range slices.Backward(lines) {
		var l Line
		if len(line) == 0 || unmarshal(line, &l) != nil || l.At < since {
			continue
		}
		key := fmt.Sprint(l.Incarnation, l.Dispatcher, l.Epoch, l.Claim, l.Call, l.Begun)
		switch {
		case l.Event == "outcome":
			seen[key] = true
		case l.Event == "attempt" && !seen[key]:
			n++
		}
	}
	return n, nil
}

// LastAttempt returns the sink of the in-flight write at the end of an agent's ledger, or "".
func LastAttempt(path string) (sink string, err error) {
	raw, err := tail(path, 4<<10)
	if err != nil {
		return "", err
	}
	raw = bytes.TrimSuffix(raw, []byte("\n"))
	var l Line
	// An unparsable line is still being written.
	if unmarshal(raw[bytes.LastIndexByte(raw, '\n')+1:], &l) == nil && l.Event == "attempt" && l.Call == "write" {
		sink = l.Sink
	}
	return sink, nil
}

// InFlightAt counts an agent's sink calls in flight at the given time, which must be within the last few seconds.
func InFlightAt(path string, at int64) (int, error) {
	raw, err := tail(path, 8<<20)
	if err != nil {
		return 0, err
	}
	open := map[int64]int{} // number of calls by start time
	for line := range bytes.Lines(raw) {
		if !bytes.HasPrefix(line, []byte(`{"event":"attempt"`)) && !bytes.HasPrefix(line, []byte(`{"event":"outcome"`)) {
			continue
		}
		var l Line
		if unmarshal(line, &l) != nil || l.Begun > at {
			continue
		}
		switch {
		case l.Event == "attempt":
			open[l.Begun]++
		case l.Returned <= at:
			open[l.Begun]--
		}
	}
	n := 0
	for _, count := range open {
		n += max(0, count)
	}
	return n, nil
}

// Newest returns the time of the latest matching line near the end of a ledger, or 0.
func Newest(path string, is func(*Line) bool) (int64, error) {
	raw, err := tail(path, 4<<10)
	if err != nil {
		return 0, err
	}
	at := int64(0)
	for line := range bytes.Lines(raw) {
		var l Line
		if unmarshal(line, &l) == nil && is(&l) {
			at = max(at, l.At)
		}
	}
	return at, nil
}
