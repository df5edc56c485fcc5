package evidence

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// tail returns the lines that begin within the last limit bytes of a file. A missing file is empty.
func tail(path string, limit int64) (raw []byte, err error) {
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
	from := max(0, info.Size()-limit)
	raw, err = io.ReadAll(io.NewSectionReader(file, from, limit))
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

// InFlightSince counts an agent's sink calls that began in [since, at] and had not returned by at. It reads only the end of
// the ledger, so at must be within the last few seconds.
func InFlightSince(path string, since, at int64) (n int, err error) {
	raw, err := tail(path, 8<<20)
	returned := map[callKey]bool{}
	for _, line := range slices.Backward(bytes.Split(raw, []byte("\n"))) {
		var l Line
		if unmarshal(line, &l) != nil || l.Begun > at {
			continue
		}
		switch key := (callKey{l.Node, l.Incarnation, l.Dispatcher, l.Epoch, l.Claim, l.Call, l.Begun}); {
		case l.Event == "outcome":
			returned[key] = l.Returned <= at
		case l.Event != "attempt":
		case l.Begun < since:
			return n, nil
		case !returned[key]:
			n++
		}
	}
	return n, err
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
