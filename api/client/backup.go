package client

import (
	"context"
	"errors"
	"io"

	"github.com/weir-project/weir/api/weirv1"
)

// Backup writes a backup of the replicated state to w. Config.Call bounds the search for a server; the transfer is bounded by
// the context alone. After an error, w may hold part of a backup. An error of w is returned as it is.
func (c *Client) Backup(ctx context.Context, w io.Writer, read *weirv1.ReadOptions) error {
	var transferErr error
	search, cancel := c.withCallTimeout(ctx)
	defer cancel()
	e := c.findServer(search, func(address string) *Error {
		try, cancel := context.WithTimeout(search, c.config.Try)
		defer cancel()
		cc, e := c.connect(try, address)
		if e != nil {
			return e
		}
		transfer, cancelStream := context.WithCancel(ctx)
		defer cancelStream()
		detach := context.AfterFunc(try, cancelStream)
		stream, err := weirv1.NewBackupsClient(cc).CreateBackup(c.pin.outgoing(c.allowRelay(transfer, cc)), &weirv1.CreateBackupRequest{Read: read})
		if err != nil {
			return decode(err, address, false)
		}
		chunk, err := stream.Recv()
		if err != nil {
			return c.pin.check(address, "", decode(err, address, false))
		}
		// From here on w holds data, so no other server can take over.
		for detach(); err == nil && transferErr == nil; chunk, err = stream.Recv() {
			_, transferErr = w.Write(chunk.GetData())
		}
		if transferErr == nil && !errors.Is(err, io.EOF) {
			transferErr = decode(err, address, false)
		}
		return nil
	})
	if e != nil {
		return e
	}
	return transferErr
}
