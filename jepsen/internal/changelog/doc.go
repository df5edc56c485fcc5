// Package changelog generates change logs in wal2json format 2 and computes the expected contents of their replicas. It
// shares no code with Weir's reader.
//
// nextlsn increases with each transaction. As with a real writer, a flush may end in the middle of a line. The file is
// append-only.
package changelog
