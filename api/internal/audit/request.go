package audit

import (
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/internal/base/clip"
	"github.com/weir-project/weir/internal/base/redact"
)

// limits bound the description of a request, and the work for it: its bytes, those of one value, and the items of a list.
type limits struct{ request, value, items int }

func brief() limits { return limits{request: 1024, value: 256, items: 8} }

// complete relies on the limits of the request itself. The filter for secrets reads no longer value.
func complete() limits {
	return limits{request: math.MaxInt, value: redact.MaxLine, items: math.MaxInt}
}

// typicalRequest is enough bytes to describe most requests.
const typicalRequest = 128

// describe returns the fields of a request as PATH=VALUE. Each value is filtered by itself, so a secret hides no other field.
func describe(request proto.Message, size limits) string {
	if request == nil {
		return ""
	}
	d := description{size: size}
	d.Grow(typicalRequest)
	d.message("", request.ProtoReflect())
	return clip.Text(strings.TrimSpace(d.String()), size.request)
}

type description struct {
	strings.Builder

	size limits
}

func (d *description) message(prefix string, m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !m.Has(f) {
			continue
		}
		switch path := prefix + string(f.Name()); {
		case path == "header", path == "read":
		case f.IsList():
			d.list(path, f, m.Get(f).List())
		case f.IsMap():
			m.Get(f).Map().Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
				d.text(path, key.String()+"="+value.String())
				return d.Len() <= d.size.request
			})
		default:
			d.value(path, f, m.Get(f))
		}
	}
}

func (d *description) list(path string, f protoreflect.FieldDescriptor, items protoreflect.List) {
	if items.Len() > d.size.items {
		d.text(path+".length", strconv.Itoa(items.Len()))
	}
	for i := range min(items.Len(), d.size.items) {
		d.value(path, f, items.Get(i))
	}
}

func (d *description) value(path string, f protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch {
	case d.Len() > d.size.request:
	case f.Kind() == protoreflect.BytesKind, f.Message() != nil && f.Message().Name() == "Key": // the keys of a user's rows
		d.text(path, redact.Placeholder)
	case f.ContainingMessage().Name() == "ReportExitRequest" && (f.Name() == "cause" || f.Name() == "shard"): // a worker's text
		d.text(path, redact.Placeholder)
	case f.Message() != nil:
		d.message(path+".", v.Message())
	case f.Enum() != nil && f.Enum().Values().ByNumber(v.Enum()) != nil:
		d.text(path, string(f.Enum().Values().ByNumber(v.Enum()).Name()))
	default:
		d.text(path, v.String())
	}
}

// text quotes a value that could pass for several fields.
func (d *description) text(path, value string) {
	value = redact.Truncated(redact.Argument(value[:min(len(value), redact.MaxLine)]), d.size.value)
	if strings.Contains(value, " ") || !strconv.CanBackquote(value) {
		value = strconv.Quote(value)
	}
	for _, part := range []string{path, "=", value, " "} {
		_, _ = d.WriteString(part)
	}
}
