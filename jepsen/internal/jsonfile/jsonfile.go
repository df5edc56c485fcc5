// Package jsonfile reads and writes the JSON files of a run directory.
package jsonfile

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
)

// Write writes one value.
func Write(path string, value any) error {
	raw, err := json.MarshalIndent(value, "", "  ")
	if err == nil {
		err = os.WriteFile(path, append(raw, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Read reads one value.
func Read(path string, into any) error {
	raw, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(raw, into)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// Lines yields the values of a file of JSON lines. It stops after yielding an error.
func Lines[T any](path string) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		file, err := os.Open(path)
		if err != nil {
			yield(none, fmt.Errorf("read %s: %w", path, err))
			return
		}
		defer file.Close() //nolint:errcheck // it was only read
		decoder := json.NewDecoder(bufio.NewReaderSize(file, 1<<20))
		for n := 1; ; n++ {
			var line T
			err := decoder.Decode(&line)
			if err != nil && !errors.Is(err, io.EOF) {
				yield(none, fmt.Errorf("read %s, line %d: %w", path, n, err))
			}
			if err != nil || !yield(line, nil) {
				return
			}
		}
	}
}

// ReadLines reads a file of JSON lines.
func ReadLines[T any](path string) (list []T, _ error) {
	for line, err := range Lines[T](path) {
		if err != nil {
			return nil, err
		}
		list = append(list, line)
	}
	return list, nil
}

// WriteLines writes a file of JSON lines.
func WriteLines[T any](path string, list []T) error {
	file, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	encoder := json.NewEncoder(file)
	for i := range list {
		err = encoder.Encode(&list[i])
		if err != nil {
			break
		}
	}
	if err := cmp.Or(err, file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
