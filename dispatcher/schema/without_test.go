package schema

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestWithoutLeavesATableAlone(t *testing.T) {
	late, other := ref("public", "late"), ref("public", "other")
	of := func(kind Kind, tables ...fsm.TableRef) Change { return Change{Kind: kind, Tables: tables} }
	rename := func(from, to fsm.TableRef) Change {
		return Change{Kind: KindRename, Tables: []fsm.TableRef{from}, To: to}
	}
	steps := func(all ...Step) Change { return Migration(all) }
	for name, c := range map[string]struct{ change, want Change }{
		"create":           {of(KindCreate, late), of(KindNothing)},
		"alter":            {of(KindAlter, other, late), of(KindAlter, other)},
		"truncate":         {of(KindTruncate, late, other), of(KindTruncate, other)},
		"drop":             {of(KindDrop, late), of(KindNothing)},
		"rename from it":   {rename(late, other), of(KindNothing)},
		"rename to it":     {rename(other, late), of(KindDrop, other)},
		"unsupported":      {of(KindUnsupported, late), of(KindUnsupported, late)},
		"step: create":     {steps(Step{To: late, Copy: CopyOwn}), steps()},
		"step: drop":       {steps(Step{From: late}), steps()},
		"step: alter":      {steps(Step{From: late, To: late}, Step{From: other, To: other}), steps(Step{From: other, To: other})},
		"step: rename to":  {steps(Step{From: other, To: late, Truncate: true}), steps(Step{From: other})},
		"step: rename off": {steps(Step{From: late, To: other}), steps(Step{To: other, Copy: CopyOwn})},
	} {
		require.Equal(t, c.want, c.change.Without([]fsm.TableRef{late}), name)
		require.Equal(t, c.change, c.change.Without(nil), name)
	}
}
