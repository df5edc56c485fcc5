package wire

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

type sample struct {
	a uint64
	b uint32
	c uint8
	d bool
	e int64
	f string
	g []byte
	h []string
}

func (s *sample) code(c *Coder) {
	c.Uint64(&s.a)
	Uint32(c, &s.b)
	Uint8(c, &s.c)
	c.Bool(&s.d)
	Int(c, &s.e)
	Str(c, &s.f)
	c.Blob(&s.g)
	Slice(c, &s.h, Str[string])
}

func TestValuesRoundTripAndEncodingIsCanonical(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := sample{
			a: rapid.Uint64().Draw(t, "a"), b: rapid.Uint32().Draw(t, "b"), c: rapid.Uint8().Draw(t, "c"),
			d: rapid.Bool().Draw(t, "d"), e: rapid.Int64().Draw(t, "e"), f: rapid.String().Draw(t, "f"),
			h: rapid.SliceOf(rapid.String()).Draw(t, "h"),
		}
		if g := rapid.SliceOf(rapid.Byte()).Draw(t, "g"); len(g) > 0 {
			in.g = g
		}
		if len(in.h) == 0 {
			in.h = nil
		}
		enc := NewEncoder(nil)
		in.code(&enc)
		raw := append([]byte(nil), enc.Bytes()...)

		var out sample
		dec := NewDecoder(raw)
		out.code(&dec)
		require.NoError(t, dec.Finish())
		require.Equal(t, in, out)

		// Any input that decodes must encode back to the same bytes.
		mutated := append([]byte(nil), raw...)
		mutated[rapid.IntRange(0, len(mutated)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "to")
		var other sample
		dec = NewDecoder(mutated)
		other.code(&dec)
		if dec.Finish() == nil {
			again := NewEncoder(nil)
			other.code(&again)
			require.Equal(t, mutated, again.Bytes())
		}
	})
}

func TestInvalidInputErrors(t *testing.T) {
	for name, tc := range map[string]struct {
		raw  []byte
		read func(*Coder)
		want error
	}{
		"truncated uvarint":    {[]byte{0x80}, func(c *Coder) { c.Uint64(new(uint64)) }, ErrTruncated},
		"uvarint with padding": {[]byte{0x80, 0x00}, func(c *Coder) { c.Uint64(new(uint64)) }, ErrNotCanonical},
		"uvarint over 64 bits": {
			[]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1}, func(c *Coder) { c.Uint64(new(uint64)) }, ErrTooLarge,
		},
		"33 bits in a uint32":          {[]byte{0x80, 0x80, 0x80, 0x80, 0x10}, func(c *Coder) { Uint32(c, new(uint32)) }, ErrTooLarge},
		"bool of two":                  {[]byte{2}, func(c *Coder) { c.Bool(new(bool)) }, ErrNotCanonical},
		"string longer than the input": {[]byte{3, 'a'}, func(c *Coder) { Str(c, new(string)) }, ErrTruncated},
		"count beyond the bytes": {
			[]byte{0xff, 0xff, 0xff, 0xff, 0x0f}, func(c *Coder) { Slice(c, new([]string), Str[string]) }, ErrTruncated,
		},
		"bytes left over": {[]byte{1, 1}, func(c *Coder) { c.Uint64(new(uint64)) }, ErrTrailing},
		"nothing":         {nil, func(c *Coder) { Uint8(c, new(uint8)) }, ErrTruncated},
	} {
		t.Run(name, func(t *testing.T) {
			dec := NewDecoder(tc.raw)
			tc.read(&dec)
			require.ErrorIs(t, dec.Finish(), tc.want)
		})
	}
}

// Views share rows with the state, so encoding a snapshot must not write to them. The race detector reports even a write of
// the same value.
func TestEncodingOnlyReads(t *testing.T) {
	one := sample{a: 1, b: 2, c: 3, d: true, e: -5, f: "f", g: []byte("g"), h: []string{"h"}}
	shared := []sample{one, one}
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			var c Coder
			for range 100 {
				c.Reset()
				Slice(&c, &shared, func(c *Coder, s *sample) {
					Uint(c, &s.a)
					s.code(c)
				})
			}
		})
	}
	readers.Wait()
}

// extended has one fixed field and three optional parts, of which the second has two fields.
type extended struct {
	fixed, first uint64
	name         string
	flag         bool
	list         []string
}

func (e *extended) code(c *Coder) {
	c.Uint64(&e.fixed)
	Optional(c,
		func(c *Coder) { c.Uint64(&e.first) },
		func(c *Coder) {
			Str(c, &e.name)
			c.Bool(&e.flag)
		},
		func(c *Coder) { Slice(c, &e.list, Str[string]) },
	)
}

func TestOptionalPartsEndWithTheLastThatIsSet(t *testing.T) {
	for _, tc := range []struct {
		value extended
		raw   []byte
	}{
		{extended{}, []byte{0}},
		{extended{first: 5}, []byte{0, 5}},
		{extended{name: "a"}, []byte{0, 0, 1, 'a', 0}},
		{extended{flag: true}, []byte{0, 0, 0, 1}},
		{extended{first: 5, list: []string{""}}, []byte{0, 5, 0, 0, 1, 0}},
	} {
		var enc Coder
		tc.value.code(&enc)
		require.Equal(t, tc.raw, enc.Bytes())

		reused, dec := extended{1, 2, "old", true, []string{"old"}}, NewDecoder(tc.raw)
		reused.code(&dec)
		require.NoError(t, dec.Finish())
		require.Equal(t, tc.value, reused)
	}
}

func TestOptionalPartsHaveOneEncoding(t *testing.T) {
	for raw, want := range map[string]error{
		"":                         ErrTruncated,
		"\x00\x00":                 ErrNotCanonical,
		"\x00\x05\x00\x00":         ErrNotCanonical,
		"\x00\x05\x00\x01\x00":     ErrNotCanonical,
		"\x00\x05\x01a":            ErrTruncated,
		"\x00\x05\x00\x01\x00\x00": ErrTrailing,
	} {
		dec := NewDecoder([]byte(raw))
		new(extended).code(&dec)
		require.ErrorIs(t, dec.Finish(), want, "%q", raw)
	}
}
