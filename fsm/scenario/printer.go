package scenario

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// printer collects lines.
type printer struct{ lines []string }

func (p *printer) line(format string, values ...any) {
	p.lines = append(p.lines, strings.TrimRight(fmt.Sprintf(format, values...), " \t")) // readScript trims the same way
}

// text returns the lines, each terminated by a newline.
func (p *printer) text() string {
	if len(p.lines) == 0 {
		return ""
	}
	return strings.Join(p.lines, "\n") + "\n"
}

// fields collects the space-separated fields of an output line.
type fields []string

func (f *fields) add(format string, values ...any) { *f = append(*f, fmt.Sprintf(format, values...)) }

// addIf adds an optional field.
func (f *fields) addIf(present bool, format string, values ...any) {
	if present {
		f.add(format, values...)
	}
}

func (f *fields) String() string { return strings.Join(*f, " ") }

// formatter formats tokens, omitting the generation if it is the current one.
type formatter struct{ generation fsm.Generation }

func formatterFor(v *fsm.View) formatter { return formatter{v.Meta().Generation} }

func (f formatter) token(v uint64) string {
	generation, sequence := v>>fsm.SequenceBits, v&(1<<fsm.SequenceBits-1)
	if fsm.Generation(generation) == f.generation || v == 0 {
		return strconv.FormatUint(sequence, 10)
	}
	return strconv.FormatUint(generation, 10) + "." + strconv.FormatUint(sequence, 10)
}

func (f formatter) epoch(e fsm.Epoch) string     { return f.token(uint64(e)) }
func (f formatter) operator(o fsm.OpID) string   { return f.token(uint64(o)) }
func (f formatter) inc(i fsm.Incarnation) string { return "#" + f.token(uint64(i)) }

// node formats NAME#INCARNATION, omitting a part that is zero.
func (f formatter) node(n fsm.NodeName, i fsm.Incarnation) string {
	if i == 0 {
		return quote(string(n))
	}
	if n == "" {
		return f.inc(i)
	}
	return quote(string(n)) + f.inc(i)
}

func formatDispatcher(id fsm.DispatcherID) string { return "d" + strconv.FormatUint(uint64(id), 10) }
