package workertext

import (
	"regexp"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/keyformat"
)

// The bounds of a split table's spans are the keys of real rows, such as session tokens. Unlike text, the state needs them, so they are
// only withheld on the way out.

// quotedSpan matches a span as the state machine quotes it in a rejection.
var quotedSpan = regexp.MustCompile(`\["(?:[^"\\]|\\.)*",(?:"(?:[^"\\]|\\.)*"|\+inf)\)`)

// WithoutKeys returns a response that has [keyformat.Withheld] in place of each key of a row. It does not change its argument.
func WithoutKeys(response proto.Message) proto.Message {
	response = proto.Clone(response)
	editStrings(response.ProtoReflect(), withholdKeys, func(field, value string) string {
		if isProse(field) {
			return quotedSpan.ReplaceAllLiteralString(value, "the span")
		}
		return value
	})
	return response
}

func withholdKeys(m proto.Message) {
	switch m := m.(type) {
	case *weirv1.Span:
		m.Start, m.End, m.StartText, m.EndText = withheld(m.GetStart()), withheld(m.GetEnd()), withheld(m.GetStartText()), withheld(m.GetEndText())
	case *weirv1.TableSpec:
		withholdAll(m.GetSplitKeys())
	case *weirv1.ListOwnershipResponse:
		withholdAll(m.GetStartKeys())
		withholdAll(m.GetStartTexts())
		withholdAll(m.GetEndTexts())
	}
}

// withheld leaves an empty bound, which says that the span is open on that side.
func withheld[Key string | []byte](key Key) Key {
	if len(key) == 0 {
		return key
	}
	return Key(keyformat.Withheld)
}

func withholdAll[Key string | []byte](keys []Key) {
	for i, key := range keys {
		keys[i] = withheld(key)
	}
}
