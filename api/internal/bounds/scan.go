package bounds

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/internal/rpc/apierror"
)

// maxFields is the number of fields that a message may declare.
const maxFields = 64

// commandBytes is the size limit of a command. A field that alone exceeds it has that limit's reason code, as in earlier releases.
const commandBytes = 256 << 10

// scan reads one encoded request.
type scan struct {
	worker    bool
	maxValues int
	size      Size
}

// message skips unknown fields. They decode to no more than their own size, and nothing stores them.
func (s *scan) message(m *message, data []byte) error {
	var counts [maxFields]int32
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 {
			return apierror.Malformed("request", "is not a valid protobuf message")
		}
		if f := m.fields[number]; f != nil && (kind == protowire.BytesType || f.desc.IsList()) {
			var content []byte
			if kind == protowire.BytesType {
				_, _, tag := protowire.ConsumeTag(data)
				content, _ = protowire.ConsumeBytes(data[tag:])
			}
			if err := s.field(f, content, &counts[f.desc.Index()]); err != nil {
				return err
			}
		}
		data = data[n:]
	}
	return nil
}

// field checks one occurrence of a field. count is the number of its values so far.
func (s *scan) field(f *field, content []byte, count *int32) error {
	limit, name, values := f.limitFor(s.worker), string(f.desc.Name()), valuesIn(f.desc, content)
	*count += int32(values)
	s.size.Values += values
	repeated := f.desc.IsList() || f.desc.IsMap()
	if repeated && int(*count) > limit.Count {
		return tooLarge(int(*count), limit.Count, "%s has more than %d elements", name, limit.Count).
			Next("%s", cmp.Or(limit.Remedy, "split the request"))
	}
	if s.size.Values > s.maxValues {
		return tooLarge(s.size.Values, s.maxValues, "the request has more than %d values", s.maxValues).Next("split it")
	}
	if f.nested == nil {
		return s.length(f, len(content))
	}
	if !repeated && *count > 1 { // the decoder would join the lists of all occurrences
		return apierror.Malformed(name, "occurs more than once; encode each field once")
	}
	return s.message(f.nested, content)
}

// length checks the size in bytes of a value that is not a nested message.
func (s *scan) length(f *field, size int) error {
	limit, name := f.limitFor(s.worker), string(f.desc.Name())
	if limit.Text { // long text is truncated later instead of being rejected
		s.size.TextBytes += min(size, 2*limit.Bytes)
		return nil
	}
	numeric := !isString(f.desc) && !f.desc.IsMap() // numbers are limited only by their count
	if numeric || size <= limit.Bytes {
		return nil
	}
	if size > commandBytes {
		return tooLarge(size, limit.Bytes, "%s is longer than %d bytes", name, limit.Bytes).Next("shorten it")
	}
	return apierror.Malformed(name, fmt.Sprintf("is longer than %d bytes", limit.Bytes))
}

// valuesIn returns the number of values in one occurrence of a field. Only a packed list of numbers has several, and the last byte of
// each is the only one without the high bit.
func valuesIn(f protoreflect.FieldDescriptor, content []byte) (values int) {
	if f.Message() != nil || isString(f) {
		return 1
	}
	for _, b := range content {
		if b < 0x80 {
			values++
		}
	}
	return max(values, 1)
}
