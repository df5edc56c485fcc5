// Package keycode is an order-preserving (memcomparable) encoding of primary keys.
//
// It encodes keys, formats them for display and parses them from user input. It is meant for users who write their own
// source, which must set [dispatcher.Change.Key], and for those who choose split keys. It must not depend on sources, sinks
// or storage.
//
// testdata/golden.txt pins the format. Spans, fence rows and stored positions contain encoded keys, so any change would route
// rows to the wrong dispatcher. Each column is a tag and a payload:
//
//	tag  column                     payload
//	05   NULL                       none
//	10   boolean                    00 or 01
//	20   integer types              8 bytes, big endian, sign bit flipped
//	28   numeric, decimal           class, then exponent and digits
//	30   real, double precision     8 bytes, IEEE order
//	40   text and any other type    the text, 00 as 00 FF, then 00 01
//	48   bytea and other binary     the bytes, 00 as 00 FF, then 00 01
//
// The tags 00 and FF are unused, so a key followed by FF sorts after every key that extends it.
//
// Invariants:
//   - Keys of the same column types compare like their tuples, column by column, with NULL first.
//   - Keys are equal exactly if their values are (1.0 and 1.00, 0 and -0.0).
//   - The key of the leading columns is a prefix of, and sorts before, every key that extends it.
//   - Text compares bytewise, which for UTF-8 is code point order and not a collation.
//   - A value's tag depends only on its declared type, so a key from user input matches the row's key.
package keycode
