package postgres

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// The changes that a publication has withheld never reach the stream, even after someone restores the publication. Health would
// then return to ok with an incomplete replica. An inspection therefore records the affected tables in the publication's
// comment, where the record outlasts agents and leaders, and requests their copy once the publication delivers them again.

// withheldNote is the publication's comment, with the record.
type withheldNote struct {
	publicationNote
	// All is set if the publish option has left out a kind of change.
	All    bool           `json:"withheld_all,omitempty"`
	Tables []fsm.TableRef `json:"withheld,omitempty"`
}

// readWithheld returns the zero note if the publication is missing or its comment is not Weir's. Unlike readNote, it also reads
// the comment of a publication that does not publish every kind of change.
func (in *inspector) readWithheld(ctx context.Context) (note withheldNote, err error) {
	rows, err := queryParams(ctx, in.conn, "SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname::text = $1", in.Slot)
	if len(rows) > 0 && json.Unmarshal(rows[0][0], &note) != nil {
		return withheldNote{}, err
	}
	return note, err
}

// recordAllWithheld is called for a publication that was rejected as missing or altered.
func (in *inspector) recordAllWithheld(ctx context.Context) error {
	note, err := in.readWithheld(ctx)
	if err != nil || note.Format == 0 || note.All {
		return err
	}
	note.All = true
	return in.writeWithheld(ctx, &note)
}

// repairWithheld adds the tables that the publication withholds now to the record, and requests a copy of the recorded tables
// that it delivers again. The request comes first: after a crash, a second copy does less harm than none.
func (in *inspector) repairWithheld(ctx context.Context, withheld, delivered []fsm.TableRef) error {
	note, err := in.readWithheld(ctx)
	if err != nil || note.Format == 0 {
		return err
	}
	recorded := make(map[fsm.TableRef]bool, len(note.Tables))
	for _, name := range note.Tables {
		recorded[name] = true
	}
	var restored []dispatcher.TableName
	for _, name := range delivered {
		if note.All || recorded[name] {
			restored = append(restored, dispatcher.TableName(name))
			delete(recorded, name)
		}
	}
	next := withheldNote{publicationNote: note.publicationNote}
	next.Tables = slices.DeleteFunc(slices.Clone(note.Tables), func(name fsm.TableRef) bool { return !recorded[name] })
	for _, name := range withheld {
		if !recorded[name] {
			next.Tables = append(next.Tables, name)
		}
	}
	if len(restored) > 0 {
		if err := in.requestCopy(ctx, restored); err != nil {
			return err
		}
	}
	if !note.All && slices.Equal(note.Tables, next.Tables) {
		return nil
	}
	return in.writeWithheld(ctx, &next)
}

func (in *inspector) requestCopy(ctx context.Context, tables []dispatcher.TableName) error {
	if err := in.confirm(ctx); err != nil {
		return err
	}
	return requestCopy(ctx, in.conn, in.Slot, tables, schema.CopyOwn)
}

func (in *inspector) writeWithheld(ctx context.Context, note *withheldNote) error {
	if err := in.confirm(ctx); err != nil {
		return err
	}
	text, _ := json.Marshal(note) // it cannot fail
	err := alterPublication(ctx, in.conn, "COMMENT ON PUBLICATION "+quote(in.Slot)+" IS "+literal(string(text)),
		"create_publication", in.Slot, string(text))
	if hasCode(err, codeNoPrivilege) && (note.All || len(note.Tables) > 0) {
		return nil // Weir's functions were removed too, and failing would hide the findings that say so
	}
	return err
}
