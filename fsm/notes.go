package fsm

import "strings"

// A shard's handler often fails because its database is being restored, and only what that owner has seen can show the next one that the
// database has gone back. So the final report of an owner can carry notes, which the state hands to the shard's next owner, on any worker.
// No rule of the state machine reads them. A resume deletes them, because a person has then declared the database complete.

// Notes holds words of the form KEY=VALUE, which mean something only to workers.
type Notes string

// maxNotes is the limit in bytes.
const maxNotes = 1024

// Storable returns the notes, or none if they have anything but numbers. They thus cannot carry an application's text into the state.
func (n Notes) Storable() Notes {
	if len(n) > maxNotes || strings.Trim(string(n), "0123456789abcdef.-= ") != "" {
		return ""
	}
	return n
}

// keepNotes replaces the notes of a shard by those of its final report.
func (s *State) keepNotes(row Dispatcher, notes Notes) {
	if !s.keepsNotes() {
		return
	}
	if shard, _ := s.Table(row.Table); shard.Notes != notes.Storable() {
		shard.Notes = notes.Storable()
		s.setTable(shard)
	}
}
