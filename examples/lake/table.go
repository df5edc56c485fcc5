package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// The table is a chain of snapshots. Only its head is ever replaced, and only by a conditional write, so a commit is atomic, and a
// reader that follows the chain from the head finds each event once.
const headPath = "head.json"

type snapshot struct {
	// Token is that of the newest action that has written the head.
	Token string `json:"token"`
	// Offsets has the last event of each bucket that is in the table.
	Offsets map[int]string `json:"offsets"`
	// Files are those that this snapshot adds to the one at the path Parent.
	Files  []file `json:"files"`
	Parent string `json:"parent,omitempty"`
}

// commit adds the files that are staged up to the writers' positions to the table. Repeating it changes nothing.
func (l *lake) commit(ctx context.Context, token string, positions []string) error {
	head, unchanged, err := l.head(ctx)
	if err != nil {
		return err
	}
	if token < head.Token {
		return fmt.Errorf("the table has the token %s, so the commit with the token %s is stale", head.Token, token)
	}
	next := snapshot{Token: token, Offsets: maps.Clone(head.Offsets)}
	for _, position := range positions {
		var offsets map[int]string
		if err := json.Unmarshal([]byte(position), &offsets); err != nil {
			return fmt.Errorf("parse a writer's position: %w", err)
		}
		for _, bucket := range slices.Sorted(maps.Keys(offsets)) {
			if err := l.addStaged(ctx, &next, bucket, offsets[bucket]); err != nil {
				return err
			}
		}
	}
	switch {
	case len(next.Files) == 0: // the token must still rise, but the chain need not grow
		next.Files, next.Parent = head.Files, head.Parent
	case len(head.Files) > 0: // an ETag is a hash of the content, so every attempt writes the same object here
		next.Parent = "snapshots/" + strings.Trim(unchanged.Get("If-Match"), `"`) + ".json"
		if err := l.s3.put(ctx, next.Parent, head, nil); err != nil {
			return err
		}
	}
	// If another action has committed since the head was read, this fails, and the next attempt compares the tokens again.
	if err := l.s3.put(ctx, headPath, next, unchanged); err != nil {
		return err
	}
	for bucket, offset := range next.Offsets {
		if _, err := l.do(ctx, "XTRIM", key("staged", bucket), "MINID", offset); err != nil {
			return fmt.Errorf("forget the committed files of bucket %d: %w", bucket, err)
		}
	}
	return nil
}

// head returns the newest snapshot, and the condition under which a write replaces exactly that one.
func (l *lake) head(ctx context.Context) (head snapshot, unchanged http.Header, err error) {
	etag, err := l.s3.get(ctx, headPath, &head)
	if errors.Is(err, fs.ErrNotExist) {
		return snapshot{Offsets: map[int]string{}}, http.Header{"If-None-Match": {"*"}}, nil
	}
	return head, http.Header{"If-Match": {etag}}, err
}

// addStaged extends a bucket up to an offset. The files must follow each other exactly, which they may not if Valkey has lost writes.
func (l *lake) addStaged(ctx context.Context, s *snapshot, bucket int, offset string) error {
	reached := cmp.Or(s.Offsets[bucket], noOffset)
	if reached == offset {
		return nil
	}
	staged, err := l.entries(ctx, key("staged", bucket), "("+reached, offset)
	if err != nil {
		return err
	}
	for _, e := range staged {
		var f file
		if err := json.Unmarshal([]byte(e.Fields["file"]), &f); err != nil {
			return fmt.Errorf("parse the staged file %s of bucket %d: %w", e.ID, bucket, err)
		}
		if f.After != reached {
			break
		}
		s.Files, reached = append(s.Files, f), f.Last
	}
	if reached != offset {
		return fmt.Errorf("the staged files of bucket %d do not lead from %s to %s; if Valkey has lost writes, see examples/lake/README.md",
			bucket, reached, offset)
	}
	s.Offsets[bucket] = reached
	return nil
}
