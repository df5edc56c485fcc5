package cluster

import (
	"encoding/hex"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

// noNode is the placeholder for an unspecified node in a list.
const noNode = "-"

type operatorSplit struct {
	Admission

	Dispatcher uint64   `arg:"" help:"Id of a running dispatcher."`
	Key        []string `required:"" sep:"none" placeholder:"KEY" help:"Split key, as in --table NAME,at=KEY, or x:HEX for raw bytes. Repeat in ascending order."`
	To         []string `placeholder:"NODE" help:"Nodes for the new dispatchers, in key order; - (the default) lets the scheduler choose."`
}

// Run submits a split operator.
func (c *operatorSplit) Run(x *call.Call) error {
	if len(c.To) > 0 && len(c.To) != len(c.Key)+1 {
		return call.Usage("--to names %s for %d spans", call.Count(len(c.To), "node"), len(c.Key)+1).Next("name one for each, or none")
	}
	spec := &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: c.Dispatcher, Targets: targets(c.To)}
	keys, typed, err := rawKeys(c.Key)
	if err != nil {
		return err
	}
	header, err := c.Prepare(x, spec)
	if err != nil {
		return err
	}
	if typed {
		spec.SplitAt = TextKeys(c.Key)
	}
	spec.SplitKeys = keys
	return c.Send(x, header, nil, spec)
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
			return nil, false, call.Usage("--key %q is invalid", text).Next("use key bytes in hexadecimal after %s", hexKey)
		}
		keys = append(keys, key)
	}
	if typed && len(keys) > 0 {
		return nil, false, call.Usage("--key has mixed forms").
			Next("write every key as text or every key as %sHEX, not both", hexKey)
	}
	return keys, typed, nil
}

type operatorMerge struct {
	Admission

	Dispatcher []uint64 `arg:"" help:"Ids of two or more adjacent dispatchers of one table."`
}

// Run submits a merge operator.
func (c *operatorMerge) Run(x *call.Call) error {
	if len(c.Dispatcher) < 2 {
		return call.Usage("%s cannot be merged", call.Count(len(c.Dispatcher), "dispatcher")).Next("name two or more")
	}
	return c.admit(x, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: c.Dispatcher})
}

// TextKeys converts keys as a user writes them.
func TextKeys(texts []string) []*weirv1.Key {
	keys := make([]*weirv1.Key, len(texts))
	for i, text := range texts {
		keys[i] = &weirv1.Key{Text: text}
	}
	return keys
}

// SplitOutside splits text at separators outside parentheses and double quotes.
func SplitOutside(text string, separator byte) []string {
	var parts []string
	depth, quoted, from := 0, false, 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == separator && depth <= 0:
			parts, from = append(parts, text[from:i]), i+1
		}
	}
	return append(parts, text[from:])
}
