package workertext

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// Show returns a response whose references are replaced: by their texts for the groups that the caller may administer, and otherwise by
// a sentence that says where the text is. The empty group stands for the agents. Show does not change its argument, parts of which other
// calls may share.
func (s *Store) Show(response proto.Message, administers func(group string) bool) proto.Message {
	x, found := expansion{store: s, administers: administers}, false
	editStrings(response.ProtoReflect(), nil, func(field, value string) string {
		switch {
		case !strings.Contains(value, referencePrefix):
		case isProse(field):
			found = true
		default:
			x.names = append(x.names, referencePattern.FindAllString(value, -1)...)
		}
		return value
	})
	if !found {
		return response
	}
	response = proto.Clone(response)
	editStrings(response.ProtoReflect(), x.restoreParts, func(field, value string) string {
		if isProse(field) {
			return x.expand(value)
		}
		return value
	})
	return response
}

// isProse reports whether a field of the API, or the key of a fact, holds sentences. All others hold names or data, which stay as they are.
func isProse(field string) bool {
	return slices.Contains([]string{
		"cancel_cause", "cause", "detail", "error", "failure", "fence_why", "message", "next_step", "skip_detail", "stall_detail", "summary",
		"text", "waits_for", "why",
	}, field)
}

// expansion replaces the references of one response.
type expansion struct {
	store       *Store
	administers func(group string) bool
	// names only look like references: the response has them in the name of a shard, for example, which its sentences may repeat.
	names []string
}

func (x *expansion) expand(value string) string {
	var out strings.Builder
	for strings.Contains(value, referencePrefix) {
		at := referencePattern.FindStringIndex(value)
		if at == nil {
			break
		}
		text, rest := x.textOf(value[at[0]:at[1]]), value[at[1]:]
		if strings.HasPrefix(rest, ".") {
			text = strings.TrimSuffix(text, ".")
		}
		out.WriteString(value[:at[0]] + text)
		value = rest
	}
	return out.String() + value
}

func (x *expansion) textOf(reference string) string {
	from := senderOf(reference)
	switch e := x.store.find(reference); {
	case slices.Contains(x.names, reference):
		return reference
	case !x.administers(from.group()):
		return "the message is withheld; see the log of " + from.String() + ", or ask with an operator's certificate"
	case e == nil:
		return "the message is not in this server's memory, as after an election; see weir events, or the log of " + from.String()
	default:
		return e.text
	}
}

// restoreParts completes a concern or an event whose cause is an agent's message. Its author has seen only the reference, and so has
// begun the next step with the general remedy for the reason code, unless it knew better. The agent's own step takes that place.
func (x *expansion) restoreParts(m proto.Message) {
	switch m := m.(type) {
	case *weirv1.Concern:
		if parts, ok := x.partsOf(m.GetReason(), m.GetCause()); ok {
			cause, step := errorcodes.CauseAndStep(parts)
			m.Detail = strings.Replace(m.GetDetail(), m.GetCause(), cause, 1)
			m.Cause, m.NextStep, m.Statement = cause, withStep(m.GetNextStep(), m.GetReason(), step), parts.Statement
		}
	case *weirv1.HistoryEvent:
		if parts, ok := x.partsOf(m.GetReason(), m.GetCause()); ok {
			m.Cause, _ = errorcodes.CauseAndStep(parts)
			m.NextStep = withStep(m.GetNextStep(), m.GetReason(), advice.Sentence(parts.Step()))
		}
	}
}

func (x *expansion) partsOf(reason, cause string) (advice.Message, bool) {
	reference := strings.TrimSuffix(cause, ".")
	e := x.store.find(reference)
	if e == nil || senderOf(reference).IsWorker || !x.administers("") {
		return advice.Message{}, false
	}
	if e.parts.Summary != "" {
		return e.parts, true
	}
	return advice.ParseFailure(reason, e.text), true
}

func withStep(steps, reason, own string) string {
	rest, isGeneral := strings.CutPrefix(steps, strings.TrimSuffix(errorcodes.Explain(reason, advice.Message{}).NextStep, "."))
	if own == "" || (steps != "" && !isGeneral) {
		return steps
	}
	if rest = strings.TrimLeft(rest, ". "); rest == "" {
		return own
	}
	return advice.Sentence(own) + " " + rest
}

// editStrings visits the strings of a message and of those within it, after passing each message to before, if that is set. It writes only
// the values that edit changes. A value of the map of facts has its key in place of the field's name.
func editStrings(m protoreflect.Message, before func(proto.Message), edit func(field, value string) string) {
	if before != nil {
		before(m.Interface())
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := string(field.Name())
		visit := func(of protoreflect.FieldDescriptor, v protoreflect.Value, set func(protoreflect.Value)) {
			if of.Message() != nil {
				editStrings(v.Message(), before, edit)
				return
			}
			if of.Kind() != protoreflect.StringKind {
				return
			}
			if edited := edit(name, v.String()); edited != v.String() {
				set(protoreflect.ValueOfString(edited))
			}
		}
		switch {
		case field.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, item protoreflect.Value) bool {
				if field.Name() == "facts" {
					name = key.String()
				}
				visit(field.MapValue(), item, func(edited protoreflect.Value) { v.Map().Set(key, edited) })
				return true
			})
		case field.IsList():
			for i := range v.List().Len() {
				visit(field, v.List().Get(i), func(edited protoreflect.Value) { v.List().Set(i, edited) })
			}
		default:
			visit(field, v, func(edited protoreflect.Value) { m.Set(field, edited) })
		}
		return true
	})
}
