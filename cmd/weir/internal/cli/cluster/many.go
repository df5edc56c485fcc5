package cluster

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/base/advice"
)

type operatorAdmitMany struct {
	call.Mutation

	File         string `arg:"" default:"-" help:"File with one operator per line, as JSON or a table with a header; - is standard input."`
	AllOrNothing bool   `help:"Admit all operators (at most 256) or none."`
}

// maxManyLine bounds a line of the input.
const maxManyLine = 1 << 20

// Run submits a batch of operators. It returns a rejection if any of them is rejected.
func (c *operatorAdmitMany) Run(x *call.Call) error {
	text, err := ReadInput(x, c.File)
	if err != nil {
		return err
	}
	ops, err := ReadOperatorLines(text)
	if err != nil {
		return err
	}
	specs := make([]*weirv1.OperatorSpec, 0, len(ops))
	for i := range ops {
		spec, err := ops[i].Spec()
		if err != nil {
			return err
		}
		specs = append(specs, spec)
	}
	header, err := x.Header(c.Mutation, ops)
	if err != nil {
		return err
	}
	// The chunks of this command are stored under ids with a suffix, so a verdict under the id itself is another command's.
	if x.Sent.Decided() && !c.AllOrNothing {
		return x.Sent.Reused()
	}
	req := &weirv1.AdmitManyRequest{Header: header, Operators: specs, AllOrNothing: c.AllOrNothing}
	return x.Mutate(c.Mutation, req, func(ctx context.Context) error {
		verdicts, err := x.API.AdmitMany(ctx, req)
		if printErr := printVerdicts(x, ops[:len(verdicts)], verdicts, err); printErr != nil {
			return printErr
		}
		return err
	})
}

// ReadInput reads a file, or standard input for "-".
func ReadInput(x *call.Call, path string) ([]byte, error) {
	if path == "-" {
		text, err := io.ReadAll(x.Env.Stdin)
		if err != nil {
			return nil, call.Usage("standard input cannot be read").Because("%v", err)
		}
		return text, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, call.Usage("file %s cannot be read", path).Because("%v", err).Next("check the path")
	}
	return text, nil
}

// OperatorLine is one line of admit-many input.
type OperatorLine struct {
	line        int
	Op          string   `json:"op"`
	Dispatcher  uint64   `json:"dispatcher,omitempty"`
	From        string   `json:"from,omitempty"`
	To          string   `json:"to,omitempty"`
	ExpectEpoch string   `json:"expect_epoch,omitempty"`
	Sources     []uint64 `json:"sources,omitempty"`
	SplitKeys   []string `json:"split_keys,omitempty"`
	Targets     []string `json:"targets,omitempty"`
}

// ReadOperatorLines parses the input of weir operator admit-many.
func ReadOperatorLines(text []byte) ([]OperatorLine, error) {
	var ops []OperatorLine
	var head []string
	lines := bufio.NewScanner(bytes.NewReader(text))
	lines.Buffer(nil, maxManyLine)
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		a := OperatorLine{line: n}
		var err error
		switch {
		case strings.HasPrefix(line, "{"):
			err = a.readJSON(line)
		case head == nil:
			head = strings.Fields(strings.ToLower(line))
			err = checkHeader(head)
		default:
			err = a.readRow(head, strings.Fields(line))
		}
		if err != nil {
			return nil, call.Usage("line %d: %v", n, err)
		}
		if a.Op != "" {
			ops = append(ops, a)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, call.Usage("the input cannot be read").Because("%v", err)
	}
	if len(ops) == 0 {
		return nil, call.Usage("the input has no operators").
			Next("write one per line, for example: %s", `{"op":"move","dispatcher":3,"to":"n2"}`)
	}
	return ops, nil
}

func (a *OperatorLine) readJSON(line string) error {
	d := json.NewDecoder(strings.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(a); err != nil {
		return err
	}
	return a.requireOp()
}

func (a *OperatorLine) requireOp() error {
	if a.Op == "" {
		return advice.Errorf("op is missing").Next("use one of %s", strings.Join(manyOps(), ", "))
	}
	return nil
}

// columns lists the valid columns of tabular input.
func columns() []string {
	return []string{"op", "dispatcher", "from", "to", "epoch", "sources", "keys", "targets"}
}

func checkHeader(head []string) error {
	for _, name := range head {
		if !slices.Contains(columns(), name) {
			return advice.Errorf("unknown column %q", name).Next("use a header of %s, or JSON", strings.Join(columns(), ", "))
		}
	}
	if !slices.Contains(head, "op") {
		return advice.Errorf("the header has no column op").Next("use a header of %s", strings.Join(columns(), ", "))
	}
	return nil
}

func (a *OperatorLine) readRow(head, cells []string) error {
	if len(cells) != len(head) {
		return advice.Errorf("the row has %d columns, the header has %d", len(cells), len(head)).
			Next("use - for an empty cell")
	}
	for i, cell := range cells {
		if cell == noNode {
			continue
		}
		if err := a.set(head[i], cell); err != nil {
			return err
		}
	}
	return a.requireOp()
}

func (a *OperatorLine) set(column, cell string) (err error) {
	switch column {
	case "op":
		a.Op = cell
	case "dispatcher":
		a.Dispatcher, err = strconv.ParseUint(cell, 10, 64)
	case "from":
		a.From = cell
	case "to":
		a.To = cell
	case "epoch":
		a.ExpectEpoch = cell
	case "keys":
		a.SplitKeys = strings.Split(cell, ",")
	case "targets":
		a.Targets = strings.Split(cell, ",")
	case "sources":
		for id := range strings.SplitSeq(cell, ",") {
			var n uint64
			n, err = strconv.ParseUint(id, 10, 64)
			if err != nil {
				break
			}
			a.Sources = append(a.Sources, n)
		}
	}
	if err != nil {
		return fmt.Errorf("column %s: %q is not a number", column, cell)
	}
	return nil
}

func manyOps() []string { return []string{"add", "move", "remove", "split", "merge"} }

// Spec converts the line to its API form. A move without an origin accepts any current owner.
func (a *OperatorLine) Spec() (*weirv1.OperatorSpec, error) {
	kinds := map[string]weirv1.OperatorKind{
		"add": weirv1.OperatorKind_OPERATOR_KIND_ADD, "move": weirv1.OperatorKind_OPERATOR_KIND_MOVE,
		"remove": weirv1.OperatorKind_OPERATOR_KIND_REMOVE, "split": weirv1.OperatorKind_OPERATOR_KIND_SPLIT,
		"merge": weirv1.OperatorKind_OPERATOR_KIND_MERGE,
	}
	kind, ok := kinds[a.Op]
	if !ok {
		return nil, call.Usage("line %d: unknown operator %q", a.line, a.Op).Next("use one of %s", strings.Join(manyOps(), ", "))
	}
	spec := &weirv1.OperatorSpec{
		Kind: kind, Dispatcher: a.Dispatcher, From: a.From, FromAny: a.Op == "move" && a.From == "", To: a.To, Sources: a.Sources,
		Targets: targets(a.Targets),
	}
	if a.ExpectEpoch != "" {
		epoch, err := call.Token(fmt.Sprintf("line %d: epoch", a.line), a.ExpectEpoch)
		if err != nil {
			return nil, err
		}
		spec.ExpectEpoch = epoch
	}
	for _, text := range a.SplitKeys {
		key, err := hex.DecodeString(strings.TrimPrefix(text, hexKey))
		if err != nil || len(key) == 0 {
			return nil, call.Usage("line %d: split key %q is invalid", a.line, text).
				Next("use key bytes in hexadecimal, as weir dispatcher get -o json prints them")
		}
		spec.SplitKeys = append(spec.SplitKeys, key)
	}
	return spec, nil
}

// ManyVerdict is the verdict on one operator of a batch.
type ManyVerdict struct {
	Line       int               `json:"line"`
	Op         string            `json:"op"`
	Dispatcher uint64            `json:"dispatcher"`
	Admitted   bool              `json:"admitted"`
	Operator   string            `json:"operator"`
	Epoch      string            `json:"epoch"`
	Reason     string            `json:"reason"`
	Message    string            `json:"message"`
	Facts      map[string]string `json:"facts"`
}

// printVerdicts prints a batch's verdicts. failed is the error that interrupted the batch, if any.
func printVerdicts(x *call.Call, ops []OperatorLine, verdicts []*weirv1.AdmitVerdict, failed error) error {
	if len(verdicts) == 0 {
		return failed
	}
	rows, rejected := make([]ManyVerdict, 0, len(verdicts)), 0
	g := show.NewGrid("LINE", "OP", "DISPATCHER", "VERDICT", "OPERATOR", "MESSAGE")
	for i, v := range verdicts {
		row := manyVerdict(&ops[i], v)
		rows = append(rows, row)
		verdict := "admitted"
		if !row.Admitted {
			verdict = row.Reason
			rejected++
		}
		g.Add(strconv.Itoa(row.Line), row.Op, call.UnlessZero(row.Dispatcher), verdict, row.Operator, row.Message)
	}
	err := x.JSONOrTable(map[string]any{"request_id": x.Sent.ID, "verdicts": rows, "refused": rejected}, g, "")
	if err != nil || failed != nil || rejected == 0 {
		return err
	}
	return call.CommandError(client.Rejected, "ITEMS_REFUSED", "%d of %d operators were rejected, and the others admitted", rejected, len(verdicts)).
		Next("follow the message of each, and send only those again")
}

func manyVerdict(a *OperatorLine, v *weirv1.AdmitVerdict) ManyVerdict {
	row := ManyVerdict{Line: a.line, Op: a.Op, Dispatcher: a.Dispatcher, Facts: map[string]string{}}
	if ok := v.GetAdmission(); ok != nil {
		row.Admitted, row.Operator, row.Epoch = true, show.Token(ok.GetOpId()), show.Token(ok.GetEpoch())
		row.Dispatcher = max(row.Dispatcher, ok.GetDispatcher())
		return row
	}
	row.Reason = v.GetRefusal().GetReason()
	row.Message = show.Message(row.Reason, v.GetRefusal().GetMessage(), v.GetRefusal().GetFacts())
	for name, value := range v.GetRefusal().GetFacts() {
		row.Facts[name] = call.FactValue(name, value)
	}
	return row
}
