// Package advice gives messages for people their parts: a summary, a cause, a next step and an SQL statement.
//
// The code that knows a problem fills in the parts, and they travel as fields, in Go errors and in protobuf. No code derives a fact
// from their wording. Only text that has been stored as one line is parsed; see stored.go.
package advice

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Message describes a problem. Only Summary is required. A part is a clause in the style of a Go error, or whole sentences.
type Message struct {
	// Summary is one line that begins with the user's object.
	Summary string
	// Cause says why, without repeating the summary.
	Cause string
	// NextStep says what to do. It says "wait" only if the problem ends by itself.
	NextStep string
	// Statement is the SQL statement that carries out the next step. An administrator may run it as it is.
	Statement string
}

// Sayf returns a message with a summary.
func Sayf(format string, args ...any) Message { return Message{Summary: fmt.Sprintf(format, args...)} }

// With returns a message with a summary and a next step.
func With(summary, nextStep string) Message { return Message{Summary: summary, NextStep: nextStep} }

// Because returns the message with a further cause.
func (m Message) Because(format string, args ...any) Message {
	m.Cause = join(m.Cause, ": ", fmt.Sprintf(format, args...))
	return m
}

// Next returns the message with a further next step.
func (m Message) Next(format string, args ...any) Message {
	m.NextStep = join(strings.TrimSuffix(m.NextStep, "."), "; ", fmt.Sprintf(format, args...))
	return m
}

// Problem returns the summary and the cause as one clause.
func (m Message) Problem() string {
	if m.Cause == "" {
		return m.Summary
	}
	return join(strings.TrimSuffix(m.Summary, "."), ": ", clause(m.Cause))
}

// Step returns the next step with its statement, for a place that cannot show the statement by itself.
func (m Message) Step() string {
	if m.Statement == "" {
		return m.NextStep
	}
	return join(strings.TrimSuffix(m.NextStep, "."), ": ", m.Statement)
}

// Line returns all parts in the style of a Go error: "summary: cause; next step".
func (m Message) Line() string {
	if m.Step() == "" {
		return m.Problem()
	}
	return join(strings.TrimSuffix(m.Problem(), "."), "; ", clause(m.Step()))
}

// Map returns the message with every part changed by f.
func (m Message) Map(f func(string) string) Message {
	return Message{f(m.Summary), f(m.Cause), f(m.NextStep), f(m.Statement)}
}

func join(first, separator, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + separator + second
}

// clause lets a part that was written as a sentence continue another one. A word with several capitals, such as TLS, is a name.
func clause(text string) string {
	if len(text) > 1 && strings.HasSuffix(text, ".") && unicode.IsUpper(rune(text[0])) && unicode.IsLower(rune(text[1])) {
		return strings.ToLower(text[:1]) + strings.TrimSuffix(text[1:], ".")
	}
	return text
}

// Sentence turns a clause in the style of a Go error into a sentence. It capitalizes the first word only if that consists of
// letters, because a word such as public.orders, n1 or wal_level is a name.
func Sentence(clause string) string {
	word, _, _ := strings.Cut(clause, " ")

	if word != "" && strings.Trim(word, "abcdefghijklmnopqrstuvwxyz") == "" && word != "weir" {
		clause = strings.ToUpper(word[:1]) + clause[1:]
	}
	return terminate(clause)
}

func terminate(text string) string {
	last, _ := utf8.DecodeLastRuneInString(text)
	if text == "" || strings.ContainsRune(".?!;", last) {
		return text
	}
	return text + "."
}
