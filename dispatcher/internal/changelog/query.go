package changelog

import "encoding/json"

// QueryMemory supplies the query to the messages that omit it. The event trigger logs a long query only with its first command
// in each transaction, because a migration file would otherwise be in the WAL once for each of its statements.
type QueryMemory struct{ sent, query string }

// Complete remembers the query of a message that has one, and adds it to a later message of the same query that omits it.
// It must be called for every line of a stream, in order.
func (m *QueryMemory) Complete(l *Line) {
	if l.Action == "C" {
		*m = QueryMemory{}
	}
	if l.Action != "M" {
		return
	}
	var message struct {
		Tag, SQL, Sent string
		Nested         bool
	}
	switch {
	case json.Unmarshal([]byte(l.Content), &message) != nil, message.Sent == "", message.Nested, message.Tag == "DROP TABLE":
	case message.SQL != "":
		m.sent, m.query = message.Sent, message.SQL
	case message.Sent == m.sent:
		l.query = m.query
	}
}
