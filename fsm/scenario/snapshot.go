package scenario

import (
	"bytes"
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// roundTrip restores a state from its own snapshot.
func roundTrip(v *fsm.View) (*fsm.State, error) {
	var stream bytes.Buffer
	if err := logcodec.WriteSnapshot(&stream, v); err != nil {
		return nil, fmt.Errorf("write the snapshot: %w", err)
	}
	s, err := logcodec.ReadSnapshot(&stream)
	if err != nil {
		return nil, fmt.Errorf("read the snapshot back: %w", err)
	}
	return s, nil
}

// backup saves the current state under a name.
func backup(w *world, a *args, p *printer) error {
	name := a.word("a name for the backup")
	w.backups[name] = w.state.View()
	p.line("backup %s of index=%d", quote(name), w.state.Meta().Index)
	return nil
}

// restore replaces the state with a backup, through the snapshot codec. Later entries are lost.
func restore(w *world, a *args, p *printer) error {
	name := a.word("the name of a backup")
	view, ok := w.backups[name]
	if !ok {
		a.fail("there is no backup %s: make it with backup %s", name, name)
		return nil
	}
	restored, err := roundTrip(view)
	if err != nil {
		return err
	}
	w.state, w.index, w.term = restored, restored.Meta().Index, restored.Meta().Term
	w.configure()
	p.line("restore %s: the state is that of index=%d again", quote(name), w.index)
	return nil
}
