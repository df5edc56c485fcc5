package raftnode

import (
	"bytes"

	"github.com/weir-project/weir/fsm"
)

// A follower that cannot call the leader's API has only Raft's connection to say so. It attaches a note to its responses to
// heartbeats, in the header's field Addr. The library reads that field only in requests, so leaders up to release 0.4.0 ignore the note.

// notePrefix tells a note from the address that the library puts into its own responses.
const notePrefix = "\x00note"

type termNote struct {
	term    uint64
	encoded []byte
}

// SetNote sets what this server tells the leader of a term from now on. An empty note withdraws the previous one.
func (n *Node) SetNote(term uint64, note []byte) {
	if len(note) == 0 {
		n.inbox.note.Store(nil)
		return
	}
	n.inbox.note.Store(&termNote{term: term, encoded: append([]byte(notePrefix), note...)})
}

func (b *inbox) noteFor(term uint64) []byte {
	if note := b.note.Load(); note != nil && note.term == term {
		return note.encoded
	}
	return nil
}

// NoteOf returns a follower's current note, which only the leader knows, or nil.
func (n *Node) NoteOf(id fsm.ServerID) []byte {
	p := n.progressOf(id)
	note, found := bytes.CutPrefix(p.note, []byte(notePrefix))
	if !found || n.since(p.noted) > 3*n.cfg.Timing.Heartbeat() {
		return nil
	}
	return note
}
