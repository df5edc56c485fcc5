package workertext

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/fsm"
)

// Show returns a response whose references are replaced: by their texts for the groups that the caller may administer, and otherwise by
// a sentence that says where the text is. It does not change its argument, parts of which other calls may share.
func (s *Store) Show(response proto.Message, administers func(group string) bool) proto.Message {
	found := false
	editStrings(response.ProtoReflect(), func(value string) string {
		found = found || strings.Contains(value, fsm.ReferencePrefix)
		return value
	})
	if !found {
		return response
	}
	response = proto.Clone(response)
	editStrings(response.ProtoReflect(), func(value string) string { return s.Expand(value, administers) })
	return response
}

// Expand is Show for one string.
func (s *Store) Expand(value string, administers func(group string) bool) string {
	var out strings.Builder
	for strings.Contains(value, fsm.ReferencePrefix) {
		match := referencePattern.FindStringSubmatchIndex(value)
		if match == nil {
			break
		}
		worker, rest := value[match[2]:match[3]], value[match[1]:]
		text, kept := s.text(value[match[0]:match[1]])
		switch {
		case !administers(groupOf(worker)):
			text = "the message is withheld; see the log of worker " + worker + ", or ask with an operator's certificate"
		case !kept:
			text = "the message is not in this server's memory, as after an election; see weir events, or the log of worker " + worker
		case strings.HasPrefix(rest, "."):
			text = strings.TrimSuffix(text, ".")
		}
		out.WriteString(value[:match[0]] + text)
		value = rest
	}
	return out.String() + value
}

// editStrings visits the strings of a message and of those within it. It writes only the values that edit changes.
func editStrings(m protoreflect.Message, edit func(string) string) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		visit := func(of protoreflect.FieldDescriptor, v protoreflect.Value, set func(protoreflect.Value)) {
			if of.Message() != nil {
				editStrings(v.Message(), edit)
				return
			}
			if of.Kind() != protoreflect.StringKind {
				return
			}
			if edited := edit(v.String()); edited != v.String() {
				set(protoreflect.ValueOfString(edited))
			}
		}
		switch {
		case field.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, item protoreflect.Value) bool {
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
