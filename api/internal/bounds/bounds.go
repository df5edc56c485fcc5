// Package bounds limits every field of every request and session message.
//
// A message of a few megabytes can decode to a hundred times that, and a field that a verdict quotes stays in the replicated state. A
// [Checker] therefore reads the encoded message first, without allocating, and compares each field with the table in table.go. [New]
// fails if a request has a string, list or map that the table lacks, so no server starts with an unbounded field.
package bounds

import (
	"errors"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/redact"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Limits of a whole message. A value is a string, a nested message or an element of a list.
const (
	MaxBytes  = 8 << 20
	MaxValues = 250_000
	// MaxAgentValues applies to the messages in which an agent lists its placements or the tables of a source. A worker
	// has MaxValues there too, which is more than the placements that one node may have by default.
	MaxAgentValues = 1_000_000
	// foreignBytes bounds the requests of gRPC's own services, health and reflection.
	foreignBytes = 16 << 10
)

// Checker applies the limits. It is safe for concurrent use.
type Checker struct {
	messages map[protoreflect.FullName]*message
}

// message holds the limits of one type's fields.
type message struct {
	fields    map[protoreflect.FieldNumber]*field
	maxValues int
}

type field struct {
	Limit

	desc        protoreflect.FieldDescriptor
	workerCount int
	nested      *message // nil unless the field holds messages
}

// New returns a checker for the given request types.
func New(requests ...protoreflect.MessageDescriptor) (*Checker, error) {
	b := builder{Checker: &Checker{messages: map[protoreflect.FullName]*message{}}, table: limits(), workerCounts: workerCounts()}
	for _, request := range requests {
		m := b.add(request)
		if name := request.Name(); name == "SessionRequest" || name == "GoodbyeRequest" || name == "FinishTaskRequest" {
			m.maxValues = MaxAgentValues
		}
	}
	return b.Checker, errors.Join(b.missing...)
}

type builder struct {
	*Checker

	table        map[string]Limit
	workerCounts map[string]int
	missing      []error
}

func (b *builder) add(desc protoreflect.MessageDescriptor) *message {
	if m := b.messages[desc.FullName()]; m != nil {
		return m
	}
	m := &message{fields: map[protoreflect.FieldNumber]*field{}, maxValues: MaxValues}
	b.messages[desc.FullName()] = m
	if desc.Fields().Len() > maxFields {
		b.missing = append(b.missing, advice.Errorf("message %s has more than %d fields", desc.FullName(), maxFields).
			Next("raise maxFields"))
	}
	for i := range desc.Fields().Len() {
		f := &field{desc: desc.Fields().Get(i)}
		m.fields[f.desc.Number()] = f
		if f.desc.Message() != nil && !f.desc.IsMap() {
			f.nested = b.add(f.desc.Message())
		}
		if !NeedsLimit(f.desc) {
			continue
		}
		var fits, fewer bool
		f.Limit, fits = limitOf(b.table, f.desc)
		if !fits {
			b.missing = append(b.missing, advice.Errorf("field %s has no limit", qualified(f.desc)).
				Next("add one to api/internal/bounds/table.go"))
		}
		f.workerCount, fewer = b.workerCounts[qualified(f.desc)]
		if !fewer {
			f.workerCount = f.Count
		}
	}
	return m
}

// LimitOf returns the limit of a field of a request, for a worker's certificate or for any other caller.
func (c *Checker) LimitOf(f protoreflect.FieldDescriptor, worker bool) Limit {
	return c.messages[f.ContainingMessage().FullName()].fields[f.Number()].limitFor(worker)
}

func (f *field) limitFor(worker bool) Limit {
	l := f.Limit
	if worker {
		l.Count = f.workerCount
	}
	if worker && l.Text {
		l.Bytes = min(l.Bytes, workerTextBytes)
	}
	return l
}

// Size describes a message that is within its limits.
type Size struct {
	Bytes, Values int
	// TextBytes is how much text the secret filter has to read.
	TextBytes int
}

// Check compares an encoded message of the given type with its limits.
func (c *Checker) Check(data []byte, desc protoreflect.MessageDescriptor, worker bool) (Size, error) {
	m := c.messages[desc.FullName()]
	if m == nil {
		if len(data) > foreignBytes {
			return Size{}, tooLarge(len(data), foreignBytes, "the request has more than %d bytes", foreignBytes).
				Next("send a smaller one")
		}
		return Size{Bytes: len(data)}, nil
	}
	s := scan{worker: worker, maxValues: m.maxValues, size: Size{Bytes: len(data)}}
	if worker {
		s.maxValues = MaxValues
	}
	err := s.message(m, data)
	return s.size, err
}

// CleanText truncates the text fields of a checked and decoded message, and removes their secrets.
func (c *Checker) CleanText(m proto.Message, worker bool) { c.cleanText(m.ProtoReflect(), worker) }

func (c *Checker) cleanText(m protoreflect.Message, worker bool) {
	fields := c.messages[m.Descriptor().FullName()].fields
	m.Range(func(desc protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		f := fields[desc.Number()]
		clean := func(v protoreflect.Value) protoreflect.Value {
			if f.Text {
				return protoreflect.ValueOfString(redact.Truncated(v.String(), f.limitFor(worker).Bytes))
			}
			c.cleanText(v.Message(), worker)
			return v
		}
		switch {
		case !f.Text && f.nested == nil:
		case desc.IsList():
			for i := range v.List().Len() {
				v.List().Set(i, clean(v.List().Get(i)))
			}
		default:
			m.Set(desc, clean(v))
		}
		return true
	})
}

func tooLarge(have, want int, format string, args ...any) *advice.Error {
	return apierror.Errorf(apierror.Error{Kind: apierror.TooLarge, Have: uint64(have), Want: uint64(want)}, format, args...)
}
