package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A worker keeps its cursors in its own database, which cannot tell it that one has been lost. So the state remembers which cursors
// each shard has used, and hands that list to every later owner of its keys. No rule of the state machine reads the list.

// Cursors lists the cursors of a shard as sorted words of the form NAME=ORIGIN. The origin tells a cursor from a later one of the same name.
type Cursors string

// The limits of a list.
const (
	MaxCursors      = 16
	maxCursorName   = 80
	maxCursorOrigin = 16
)

// Origin returns the origin of a cursor, or nothing if it is not listed.
func (c Cursors) Origin(name string) string {
	for word := range strings.FieldsSeq(string(c)) {
		if listed, origin, _ := strings.Cut(word, "="); listed == name {
			return origin
		}
	}
	return ""
}

// With adds newer words, which replace those of the same name. Beyond the limit, the older words are dropped first. Malformed ones are ignored.
func (c Cursors) With(newer Cursors) Cursors {
	if newer == c || newer == "" {
		return c
	}
	var names, words []string
	for word := range strings.FieldsSeq(string(newer + " " + c)) {
		name, origin, _ := strings.Cut(word, "=")
		wellFormed := isCursorWord(name, maxCursorName) && isCursorWord(origin, maxCursorOrigin)
		if wellFormed && len(words) < MaxCursors && !slices.Contains(names, name) {
			names, words = append(names, name), append(words, word)
		}
	}
	slices.Sort(words)
	return Cursors(strings.Join(words, " "))
}

func isCursorWord(text string, limit int) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
	return text != "" && len(text) <= limit && strings.Trim(text, allowed) == ""
}

// RecordCursors adds to the lists of shards, and replaces their notes. It ignores a dispatcher that is gone or is no shard.
type RecordCursors struct{ Shards []ShardCursors }

// ShardCursors names cursors that a shard has used.
type ShardCursors struct {
	Dispatcher DispatcherID
	Cursors    Cursors
	// Notes counts only while the placement with this Epoch lasts, so that it cannot replace the notes of a final report. Neither
	// field must be proposed below [Level9].
	Epoch Epoch
	Notes Notes
}

func (m *RecordCursors) apply(s *State, _ entryContext) Verdict {
	for _, used := range m.Shards {
		if shard, changed := s.withCursors(used); changed {
			s.setTable(shard)
		}
	}
	return accepted(Facts{})
}

// LacksCursors reports whether recording the cursors and the notes would change the state.
func (d *data) LacksCursors(used ShardCursors) bool {
	_, changed := d.withCursors(used)
	return changed
}

func (d *data) withCursors(used ShardCursors) (shard Table, changed bool) {
	row, _ := d.Dispatcher(used.Dispatcher)
	shard, _ = d.Table(row.Table)
	if group, _ := d.ChangefeedByID(shard.Changefeed); !group.IsGroup() {
		return shard, false
	}
	cursors, notes := shard.Cursors, shard.Notes
	shard.Cursors = cursors.With(used.Cursors)
	if isOwner := row.Phase != Absent && row.Epoch == used.Epoch; isOwner && d.keepsNotesAcrossOwners() {
		shard.Notes = cmp.Or(used.Notes.Storable(), notes)
	}
	return shard, shard.Cursors != cursors || shard.Notes != notes
}

// Kind implements [Command].
func (*RecordCursors) Kind() CommandKind { return KindRecordCursors }

// Code implements [Command].
func (m *RecordCursors) Code(c *wire.Coder) {
	wire.Slice(c, &m.Shards, func(c *wire.Coder, used *ShardCursors) {
		wire.Uint(c, &used.Dispatcher)
		wire.Str(c, &used.Cursors)
	})
	wire.Optional(c, func(c *wire.Coder) {
		for i := range m.Shards {
			wire.Uint(c, &m.Shards[i].Epoch)
			wire.Str(c, &m.Shards[i].Notes)
		}
	})
}
