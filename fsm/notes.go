package fsm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// A database that is being restored cannot say so. Only what a shard's earlier owner has seen there can show the next one that the
// database has gone back. So an owner reports notes, which the state hands to every later owner of its keys, on any worker. They arrive
// with [RecordCursors] while the owner runs, because it may die, and once more in its final report.
//
// A resume deletes them, because a person has then declared the database complete.

// Notes holds words of the form KEY=TABLE.POSITION, where a position is numbers with dots between them. Only a merge looks inside.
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

// merged returns the notes for a shard that has the keys of two. Where both have a word, it keeps the lower position, which all of those
// keys have reached. Words beyond the limit are dropped.
func (n Notes) merged(other Notes) Notes {
	words := strings.Fields(string(n))
	for word := range strings.FieldsSeq(string(other)) {
		key, _, _ := strings.Cut(word, "=")
		switch i := slices.IndexFunc(words, func(kept string) bool { return strings.HasPrefix(kept, key+"=") }); {
		case i < 0:
			words = append(words, word)
		case compareNotedPositions(word, words[i]) < 0:
			words[i] = word
		}
	}
	for len(strings.Join(words, " ")) > maxNotes {
		words = words[:len(words)-1]
	}
	return Notes(strings.Join(words, " "))
}

func compareNotedPositions(a, b string) int {
	return slices.CompareFunc(strings.Split(a, ".")[1:], strings.Split(b, ".")[1:], func(x, y string) int {
		first, _ := strconv.ParseInt(x, 10, 64)
		second, _ := strconv.ParseInt(y, 10, 64)
		return cmp.Compare(first, second)
	})
}

// keepNotes replaces the notes of a shard by those of its final report. A placement that ends before its handler has begun has none.
func (s *State) keepNotes(row Dispatcher, notes Notes) {
	notes = notes.Storable()
	if !s.keepsNotes() || (notes == "" && s.keepsNotesAcrossOwners()) {
		return
	}
	if shard, _ := s.Table(row.Table); shard.Notes != notes {
		shard.Notes = notes
		s.setTable(shard)
	}
}

// notesAfterResume spares the notes of a shard that has an owner. That owner goes on using them, and might not report them again.
func (s *State) notesAfterResume(shard *Table) Notes {
	isOwned := func(row Dispatcher) bool { return row.Phase != Absent }
	if s.keepsNotesAcrossOwners() && slices.ContainsFunc(s.dispatchersOfTable(shard.ID), isOwned) {
		return shard.Notes
	}
	return ""
}
