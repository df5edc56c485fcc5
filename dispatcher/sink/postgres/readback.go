package postgres

import (
	"github.com/weir-project/weir/internal/replication/libpq"
	"github.com/weir-project/weir/internal/replication/verify"
)

// Text implements [replica.TextSession].
func (s *session) Text() verify.Conn { return libpq.TextConn{Conn: s.Conn.Conn().PgConn()} }
