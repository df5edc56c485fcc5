package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"

	"github.com/gomodule/redigo/redis"
)

const eventsPerFile = 1000

//go:embed fence.lua
var fenceScript string

// file describes an object with the events of one bucket whose ids are above After, up to and including Last.
type file struct {
	Bucket int    `json:"bucket"`
	After  string `json:"after"`
	Last   string `json:"last"`
	Path   string `json:"path"`
}

// writer copies some buckets. It uploads a file, and then stages it through the fence. A stale writer can still upload, but no snapshot
// will name its file.
type writer struct {
	*lake

	token   string
	offsets map[int]string // the last staged event of each bucket
}

func (l *lake) newWriter(token string) *writer {
	return &writer{lake: l, token: token, offsets: map[int]string{}}
}

// claim shuts out the earlier writers of the buckets, and continues from their offsets.
func (w *writer) claim(ctx context.Context, buckets []int) error {
	for _, bucket := range buckets {
		if err := w.fenced(ctx, bucket); err != nil {
			return err
		}
	}
	return nil
}

// step stages a file for each bucket that has new events.
func (w *writer) step(ctx context.Context) error {
	for bucket, offset := range w.offsets {
		events, err := w.entries(ctx, key("events", bucket), "("+offset, "+", "COUNT", eventsPerFile)
		if err != nil {
			return err
		}
		if len(events) == 0 {
			continue
		}
		// The token keeps a stale writer from replacing the file of its successor.
		f := file{Bucket: bucket, After: offset, Last: events[len(events)-1].ID}
		f.Path = fmt.Sprintf("data/%d/%s-%s.json", bucket, f.Last, w.token)
		if err := w.s3.put(ctx, f.Path, events, nil); err != nil {
			return err
		}
		if err := w.stage(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) stage(ctx context.Context, f file) error {
	description, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return w.fenced(ctx, f.Bucket, f.Last, description)
}

func (w *writer) fenced(ctx context.Context, bucket int, write ...any) error {
	args := append([]any{fenceScript, 2, key("state", bucket), key("staged", bucket), w.token}, write...)
	offset, err := redis.String(w.do(ctx, "EVAL", args...))
	if err != nil {
		return fmt.Errorf("bucket %d: %w", bucket, err)
	}
	w.offsets[bucket] = offset
	return nil
}

// position returns the offsets as JSON. For 64 buckets, that is at most 3 KiB.
func (w *writer) position(context.Context) (string, error) {
	text, err := json.Marshal(w.offsets)
	return string(text), err
}
