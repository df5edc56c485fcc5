package cli

import (
	"encoding/hex"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
)

// noNode is the placeholder for an unspecified node in a list.
const noNode = "-"

type operatorSplit struct {
	admission

	Dispatcher uint64   `arg:"" help:"Id of a running dispatcher."`
	Key        []string `required:"" sep:"none" placeholder:"KEY" help:"Split key, as in --table NAME,at=KEY, or x:HEX for raw bytes. Repeat in ascending order."`
	To         []string `placeholder:"NODE" help:"Nodes for the new dispatchers, in key order; - (the default) lets the scheduler choose."`
}

// Run submits a split operator.
func (c *operatorSplit) Run(x *call) error {
	if len(c.To) > 0 && len(c.To) != len(c.Key)+1 {
		return usage("--to names %s for %d spans", count(len(c.To), "node"), len(c.Key)+1).Next("name one for each, or none")
	}
	spec := &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: c.Dispatcher, Targets: targets(c.To)}
	keys, typed, err := rawKeys(c.Key)
	if err != nil {
		return err
	}
	header, err := c.prepare(x, spec)
	if err != nil {
		return err
	}
	if typed {
		spec.SplitAt = textKeys(c.Key)
	}
	spec.SplitKeys = keys
	return c.send(x, header, nil, spec)
}

func targets(names []string) []string {
	out := make([]string, 0, len(names))
	for _, n := range names {
		if n == noNode {
			n = ""
		}
		out = append(out, n)
	}
	return out
}

// hexKey is the prefix of a key given as raw bytes.
const hexKey = "x:"

// rawKeys decodes hexadecimal keys. typed reports that the keys are text, whose encoding needs the key column types.
func rawKeys(texts []string) (keys [][]byte, typed bool, err error) {
	for _, text := range texts {
		digits, raw := strings.CutPrefix(text, hexKey)
		if !raw {
			typed = true
			continue
		}
		key, err := hex.DecodeString(digits)
		if err != nil || len(key) == 0 {
			return nil, false, usage("--key %q is invalid", text).Next("use key bytes in hexadecimal after %s", hexKey)
		}
		keys = append(keys, key)
	}
	if typed && len(keys) > 0 {
		return nil, false, usage("--key has mixed forms").
			Next("write every key as text or every key as %sHEX, not both", hexKey)
	}
	return keys, typed, nil
}

type operatorMerge struct {
	admission

	Dispatcher []uint64 `arg:"" help:"Ids of two or more adjacent dispatchers of one table."`
}

// Run submits a merge operator.
func (c *operatorMerge) Run(x *call) error {
	if len(c.Dispatcher) < 2 {
		return usage("%s cannot be merged", count(len(c.Dispatcher), "dispatcher")).Next("name two or more")
	}
	return c.admit(x, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: c.Dispatcher})
}
