package gateway

import (
	"bytes"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/bounds"
)

const jsonType = "application/json"

// checkContent requires JSON in UTF-8. That is also a second defense against CSRF: a page of another origin can send this
// content type only after a CORS preflight, which is never granted.
func checkContent(h http.Header) error {
	media, params, err := mime.ParseMediaType(h.Get("Content-Type"))
	switch charset, encoding := params["charset"], h.Get("Content-Encoding"); {
	case err != nil || media != jsonType:
		return unsupported("the Content-Type is %.100q", h.Get("Content-Type")).
			Next("send the header Content-Type: %s", jsonType)
	case charset != "" && !strings.EqualFold(charset, "utf-8"):
		return unsupported("the charset is %.100q", charset).Next("send UTF-8")
	case encoding != "" && !strings.EqualFold(encoding, "identity"):
		return unsupported("the Content-Encoding is %.100q", encoding).Next("send the body uncompressed")
	default:
		return nil
	}
}

// readBody returns a body that is safe to decode, and reserves the memory for that.
func readBody(w http.ResponseWriter, r *http.Request, memory *bounds.Reservation) ([]byte, error) {
	if err := checkContent(r.Header); err != nil {
		return nil, err
	}
	if r.ContentLength > maxBody {
		return nil, bodyTooLarge()
	}
	body, err := io.ReadAll(reservingReader{http.MaxBytesReader(w, r.Body, maxBody), memory})
	if err != nil {
		w.Header().Set("Connection", "close") // or net/http would wait for more of the body before it responds
		return nil, readError(err)
	}
	values, err := countValues(body)
	if err != nil {
		return nil, err
	}
	return body, reserve(memory, values*bounds.MemoryPerValue)
}

type reservingReader struct {
	io.Reader

	memory *bounds.Reservation
}

func (r reservingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err := reserve(r.memory, n*bounds.MemoryPerByte); err != nil {
		return n, err
	}
	return n, err
}

func readError(err error) error {
	if _, ok := errors.AsType[*requestError](err); ok {
		return err
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return bodyTooLarge()
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return tooSlow()
	}
	return malformed("the body cannot be read (%v)", err).Next("send it again")
}

func bodyTooLarge() error {
	return tooLarge(limit{"body_bytes", maxBody}, "the body exceeds the size limit of %d MiB", maxBody>>20).
		Next("split the request")
}

// countValues returns an upper bound on the number of JSON values in a body, and applies maxValues and maxDepth. It
// allocates nothing, and leaves syntax errors to the decoder.
func countValues(body []byte) (int, error) {
	values, depth, quoted := 1, 0, false
	for i := 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case quoted:
		case c == '{', c == '[':
			values, depth = values+1, depth+1
		case c == '}', c == ']':
			depth--
		case c == ',':
			values++
		}
		if depth > maxDepth {
			return 0, tooLarge(limit{"nesting_depth", maxDepth}, "the body exceeds the nesting limit of %d levels at byte %d", maxDepth, i+1).
				Next("compare it with /openapi.json")
		}
		if values > maxValues {
			return 0, tooLarge(limit{"json_values", maxValues}, "the body exceeds the limit of %d JSON values", maxValues).
				Next("split the request")
		}
	}
	return values, nil
}

// decode is stricter than grpc-gateway, which ignores unknown fields: a misspelled precondition must not be dropped.
func decode(body []byte, into proto.Message) error {
	switch {
	case len(bytes.TrimSpace(body)) == 0:
		return nil
	case bytes.HasPrefix(body, []byte("\xef\xbb\xbf")):
		return malformed("the body starts with a byte order mark (BOM)").Next("save it as UTF-8 without one")
	case bytes.HasPrefix(body, []byte("\xff\xfe")), bytes.HasPrefix(body, []byte("\xfe\xff")):
		return malformed("the body starts with a UTF-16 byte order mark (BOM)").Next("save it as UTF-8 without one")
	}
	if err := protojson.Unmarshal(body, into); err != nil {
		cause := strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:"))
		return malformed("the body is not valid JSON for %s", proto.MessageName(into)).
			Because("%.200s", cause).
			Next("compare it with /openapi.json")
	}
	return nil
}
