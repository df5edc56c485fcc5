package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

// lines is an unfenced sink that appends rows to a file. It cannot reject a stale writer, so safety rests on the lease: the
// sink declares its maximum write time, and the node stops writing that long before the lease ends.
type lines struct{ path string }

func (lines) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{MaxWriteMS: 500}
}

func (l lines) Open(_ context.Context, spec dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	return &lineWriter{path: l.path, spec: spec}, nil
}

type lineWriter struct {
	dispatcher.RowsOnly
	path string
	spec dispatcher.SinkSpec
}

type line struct {
	At  fsm.Position
	Key string
	By  string
	Of  string
}

// origin names the rows that the writer replicates. Several writers can share the file, each at its own position. A rewind begins
// a new run, which must not resume where the old one was.
func (w *lineWriter) origin() string {
	return fmt.Sprintf("%s/%d %s %x-%x", w.spec.Changefeed, w.spec.Run, w.spec.Table, w.spec.Span.Start, w.spec.Span.End)
}

// Claim has no token to store. It only recovers the resume position from the lines that earlier owners of the same span
// have written. After a split or merge there are none, so some rows may be appended twice.
func (w *lineWriter) Claim(_ context.Context, _ dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	if err := allow(); err != nil || w.spec.Trigger {
		return start, err
	}
	data, err := os.ReadFile(w.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return start, err
	}
	for scan := bufio.NewScanner(bytes.NewReader(data)); scan.Scan(); {
		var last line
		if err := json.Unmarshal(scan.Bytes(), &last); err != nil {
			return start, err
		}
		if last.Of == w.origin() {
			start = start.Max(last.At)
		}
	}
	return start, nil
}

// Write appends the batch with one system call, immediately after the lease check.
func (w *lineWriter) Write(_ context.Context, b dispatcher.Batch, allow func() error) error {
	var out bytes.Buffer
	for _, c := range b.Changes {
		written := line{At: b.Resume, Key: keycode.Describe(c.Key), By: w.spec.Session, Of: w.origin()}
		if err := json.NewEncoder(&out).Encode(written); err != nil {
			return err
		}
	}
	file, err := os.OpenFile(w.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := allow(); err != nil {
		return errors.Join(err, file.Close())
	}
	_, err = file.Write(out.Bytes())
	return errors.Join(err, file.Close())
}

func (*lineWriter) Close() error { return nil }

// cells is a fenced sink that stores each table in one file, with the owner's fencing token and the resume position. It
// rejects a stale writer regardless of clocks.
type cells struct{ dir string }

func (cells) Properties() dispatcher.SinkProperties { return dispatcher.SinkProperties{Fenced: true} }

func (c cells) Open(_ context.Context, spec dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	if !spec.Trigger && spec.Span != fsm.WholeTable() {
		return nil, &dispatcher.StopError{Reason: "SPLIT_UNSUPPORTED", Text: "cells keeps whole tables; merge " + spec.Table.String()}
	}
	name := spec.Changefeed + "." + spec.Table.String()
	if spec.Trigger {
		name = spec.Changefeed + " events"
	}
	return &cellWriter{path: filepath.Join(c.dir, name+".json"), spec: spec}, os.MkdirAll(c.dir, 0o700)
}

type cellWriter struct {
	dispatcher.RowsOnly
	path  string
	spec  dispatcher.SinkSpec
	token dispatcher.Token
}

type cellTable struct {
	Token  dispatcher.Token
	Holder string
	Run    uint64
	Resume fsm.Position
	Cursor string
	Rows   map[string]map[string]any // by key and column
}

// read needs no lock, because the file is replaced atomically.
func (w *cellWriter) read() (*cellTable, error) {
	table := &cellTable{Rows: map[string]map[string]any{}}
	data, err := os.ReadFile(w.path)
	if errors.Is(err, fs.ErrNotExist) {
		return table, nil
	}
	if err != nil {
		return nil, err
	}
	return table, json.Unmarshal(data, table)
}

// change runs one transaction. The file lock isolates it, and the rename makes it atomic.
func (w *cellWriter) change(allow func() error, apply func(*cellTable) error) error {
	lock, err := os.OpenFile(w.path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // closing releases the lock
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	table, err := w.read()
	if err != nil {
		return err
	}
	if err := apply(table); err != nil {
		return err
	}
	data, err := json.Marshal(table)
	if err != nil {
		return err
	}
	if err := os.WriteFile(w.path+".new", data, 0o600); err != nil {
		return err
	}
	if err := allow(); err != nil { // check the lease immediately before the commit
		return err
	}
	return os.Rename(w.path+".new", w.path)
}

// Claim stores the fencing token and returns the resume position.
func (w *cellWriter) Claim(_ context.Context, token dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	w.token = token
	err := w.change(allow, func(t *cellTable) error {
		if t.Token.Compare(token) > 0 {
			return w.fenced(t)
		}
		t.Token, t.Holder = token, w.spec.Session
		if t.Run != w.spec.Run { // the changefeed has been rewound
			t.Run, t.Resume = w.spec.Run, start
		}
		start = start.Max(t.Resume)
		return nil
	})
	return start, err
}

// Write checks the token in the same transaction that stores the rows, the resume position and a copy's cursor.
func (w *cellWriter) Write(_ context.Context, b dispatcher.Batch, allow func() error) error {
	return w.change(allow, func(t *cellTable) error {
		if t.Token != w.token {
			return w.fenced(t)
		}
		for _, c := range b.Changes {
			t.apply(&c)
		}
		t.Resume, t.Cursor = b.Resume, b.Cursor
		return nil
	})
}

func (t *cellTable) apply(c *dispatcher.Change) {
	key := hex.EncodeToString([]byte(c.Key))
	if c.Op == dispatcher.OpDelete {
		delete(t.Rows, key)
		return
	}
	if t.Rows[key] == nil {
		t.Rows[key] = map[string]any{}
	}
	for _, column := range c.Columns { // an update may omit unchanged columns
		t.Rows[key][column.Name] = cell(column.Value)
	}
}

func cell(v dispatcher.Value) any {
	if v.Kind == dispatcher.KindBytes {
		return []byte(v.Text) // as a string, JSON would damage them
	}
	if v.Kind == dispatcher.KindNull {
		return nil
	}
	return v.Text
}

var _ dispatcher.CopyResumer = (*cellWriter)(nil)

// Cursor lets an interrupted copy continue after its last page.
func (w *cellWriter) Cursor(context.Context) (string, error) {
	table, err := w.read()
	if err != nil {
		return "", err
	}
	return table.Cursor, nil
}

func (w *cellWriter) fenced(t *cellTable) error {
	return &dispatcher.FencedError{Own: w.token, Found: t.Token, Table: w.spec.Table, Holder: t.Holder}
}

func (*cellWriter) Close() error { return nil }
