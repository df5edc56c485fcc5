package model

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// value is a parsed field value: a scalar, a list or a struct.
type value struct {
	word   string
	list   []value
	fields map[string]value
}

// fieldsOf reads the fields of a command, each spelled NAME=VALUE.
func fieldsOf(c *Command) (value, error) {
	out := value{fields: map[string]value{}}
	for _, text := range c.Fields {
		p := parser{text: text}
		if err := p.field(out.fields); err != nil {
			return value{}, fmt.Errorf("field %s of %s: %w", text, c.Kind, err)
		}
		if p.text != "" {
			return value{}, fmt.Errorf("field %s of %s: %q is left over", text, c.Kind, p.text)
		}
	}
	return out, nil
}

type parser struct{ text string }

func (p *parser) field(into map[string]value) error {
	name, rest, ok := strings.Cut(p.text, "=")
	if !ok {
		return fmt.Errorf("%q has no value", p.text)
	}
	p.text = rest
	v, err := p.value()
	into[name] = v
	return err
}

func (p *parser) value() (value, error) {
	switch {
	case strings.HasPrefix(p.text, "{"):
		out := value{fields: map[string]value{}}
		return out, p.until('}', func() error { return p.field(out.fields) })
	case strings.HasPrefix(p.text, "["):
		var out value
		err := p.until(']', func() error {
			v, err := p.value()
			out.list = append(out.list, v)
			return err
		})
		return out, err
	case strings.HasPrefix(p.text, `"`):
		quoted, err := strconv.QuotedPrefix(p.text)
		if err != nil {
			return value{}, fmt.Errorf("%q: %w", p.text, err)
		}
		p.text = p.text[len(quoted):]
		word, err := strconv.Unquote(quoted)
		return value{word: word}, err
	default:
		end := strings.IndexAny(p.text, " ]}")
		if end < 0 {
			end = len(p.text)
		}
		word := p.text[:end]
		p.text = p.text[end:]
		return value{word: word}, nil
	}
}

// until parses space-separated elements up to the closing delimiter.
func (p *parser) until(closing byte, part func() error) error {
	p.text = p.text[1:]
	for p.text != "" && p.text[0] != closing {
		if err := part(); err != nil {
			return err
		}
		p.text = strings.TrimPrefix(p.text, " ")
	}
	if p.text == "" {
		return fmt.Errorf("%q is missing", closing)
	}
	p.text = p.text[1:]
	return nil
}

func (v value) get(name string) value   { return v.fields[name] }
func (v value) str(name string) string  { return v.fields[name].word }
func (v value) is(name string) bool     { return v.fields[name].word == "true" }
func (v value) num(name string) uint64  { return v.fields[name].number() }
func (v value) all(name string) []value { return v.fields[name].list }

// number reads a token, GENERATION.SEQUENCE, or a plain number; 0 if it is none.
func (v value) number() uint64 {
	n, err := evidence.ParseEpoch(v.word)
	if err != nil {
		return 0
	}
	return uint64(n)
}
