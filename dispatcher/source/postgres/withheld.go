package postgres

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// If someone restricts the publication or removes a table from it, pgoutput omits changes. Undoing that does not bring them
// back. If an inspection only reported the current state, health would return to ok with an incomplete replica.
//
// An inspection therefore records the affected tables in the publication's comment, which outlasts agents and leaders. Once
// the publication delivers a recorded table again, an inspection requests a new copy of it, and only then removes the
// record.

// recordAllWithheld records that every table needs a new copy. It is called if the publication does not publish all kinds
// of change, and does nothing if the publication is missing.
func (in *inspector) recordAllWithheld(ctx context.Context) error {
	note, err := readAnyNote(ctx, in.conn, in.Slot)
	if err != nil || note.Format == 0 || note.WithheldAll {
		return err
	}
	return in.writeWithheld(ctx, true, note.Withheld)
}

// repairWithheld adds the tables that the publication withholds now to the record, and requests a copy of the recorded tables
// that it delivers again. The request comes first: after a crash, a second copy does less harm than none.
func (in *inspector) repairWithheld(ctx context.Context, withheld, delivered []fsm.TableRef) error {
	note, err := readAnyNote(ctx, in.conn, in.Slot)
	if err != nil || note.Format == 0 {
		return err
	}
	recorded := make(map[fsm.TableRef]bool, len(note.Withheld))
	for _, name := range note.Withheld {
		recorded[name] = true
	}
	var restored []dispatcher.TableName
	for _, name := range delivered {
		if note.WithheldAll || recorded[name] {
			restored = append(restored, dispatcher.TableName(name))
			delete(recorded, name)
		}
	}
	next := slices.DeleteFunc(slices.Clone(note.Withheld), func(name fsm.TableRef) bool { return !recorded[name] })
	for _, name := range withheld {
		if !recorded[name] {
			next = append(next, name)
		}
	}
	if len(restored) > 0 {
		if err := in.requestCopy(ctx, restored); err != nil {
			return err
		}
	}
	if !note.WithheldAll && slices.Equal(note.Withheld, next) {
		return nil
	}
	return in.writeWithheld(ctx, false, next)
}

func (in *inspector) requestCopy(ctx context.Context, tables []dispatcher.TableName) error {
	if err := in.confirm(ctx); err != nil {
		return err
	}
	return retryLocks(ctx, in.conn, func() error { return requestCopy(ctx, in.conn, in.Slot, tables, schema.CopyOwn) })
}

func (in *inspector) writeWithheld(ctx context.Context, all bool, tables []fsm.TableRef) error {
	if err := in.confirm(ctx); err != nil {
		return err
	}
	if _, err := querySimple(ctx, in.conn, "BEGIN"); err != nil {
		return err
	}
	err := updateNote(ctx, in.conn, in.Slot, func(note *publicationNote) { note.WithheldAll, note.Withheld = all, tables })
	if _, endErr := querySimple(ctx, in.conn, "COMMIT"); endErr != nil { // after an error, this rolls back
		return endErr
	}
	// An error would fail the inspection and hide its findings, so two are ignored while changes are still withheld. A
	// missing privilege means that Weir's functions were removed too, which a finding reports. After a lock conflict, the
	// next inspection tries again.
	if (all || len(tables) > 0) && (hasCode(err, codeNoPrivilege) || isLockConflict(err)) {
		return nil
	}
	return err
}
