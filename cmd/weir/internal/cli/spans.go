package cli

import (
	"encoding/hex"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
)

// noNode stands in lists for no node.
const noNode = "-"

type operatorSplit struct {
	admission

	Dispatcher uint64   `arg:"" help:"Id of a running dispatcher."`
	Key        []string `required:"" sep:"none" placeholder:"KEY" help:"A key between two of the new spans: text as in --table NAME,at=KEY, or x:HEX for key bytes. Repeat it, in order."`
	To         []string `placeholder:"NODE,..." help:"Where the new dispatchers go, in key order; - leaves one to the scheduler. Default: all are left to it."`
}

// Run carries the command out.
func (c *operatorSplit) Run(x *call) error {
	if len(c.To) > 0 && len(c.To) != len(c.Key)+1 {
		return usage("--to names %s for %d spans; name one for each, or none", count(len(c.To), "node"), len(c.Key)+1)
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
	return c.send(x, header, spec)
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

// hexKey begins a key that is given as bytes.
const hexKey = "x:"

// rawKeys reads keys that are given as bytes; typed says that others need the types of the table's key columns.
func rawKeys(texts []string) (keys [][]byte, typed bool, err error) {
	for _, text := range texts {
		digits, raw := strings.CutPrefix(text, hexKey)
		if !raw {
			typed = true
			continue
		}
		key, err := hex.DecodeString(digits)
		if err != nil || len(key) == 0 {
			return nil, false, usage("--key %q: want key bytes in hexadecimal after %s", text, hexKey)
		}
		keys = append(keys, key)
	}
	if typed && len(keys) > 0 {
		return nil, false, usage("--key: want every key as text or every key as %sHEX, not both", hexKey)
	}
	return keys, typed, nil
}

type operatorMerge struct {
	admission

	Dispatcher []uint64 `arg:"" help:"Ids of two or more neighbours in one table."`
}

// Run carries the command out.
func (c *operatorMerge) Run(x *call) error {
	if len(c.Dispatcher) < 2 {
		return usage("a merge of %s: want two or more", count(len(c.Dispatcher), "dispatcher"))
	}
	return c.admit(x, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: c.Dispatcher})
}
