package sqlite

import (
	"context"
	"errors"
	"os"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

// TablesWithRows predicts what the first claim of each table's copy would find. foreign lists the tables that have rows
// which the changefeed did not write. own lists those that it has replicated earlier, even if they are empty. It writes
// nothing.
func (s *Sink) TablesWithRows(
	ctx context.Context, uri, cluster, changefeed string, tables []dispatcher.TableName,
) (foreign, own []dispatcher.TableName, err error) {
	err = s.withExisting(uri, func(fence sqltoken.Config) (err error) {
		foreign, own, err = dialect().TablesWithRows(ctx, fence, cluster, changefeed, tables)
		return err
	})
	return foreign, own, err
}

// Leftovers lists the replicas of a removed changefeed, and describes its metadata rows. With clean, it also deletes that
// metadata, except that it only releases fence rows, so that stale tokens are still rejected. It never deletes replicas or
// the ledger.
func (s *Sink) Leftovers(ctx context.Context, uri, cluster, changefeed string, clean bool) (replicas, metadata []string, err error) {
	err = s.withExisting(uri, func(fence sqltoken.Config) (err error) {
		replicas, metadata, err = dialect().Leftovers(ctx, fence, cluster, changefeed, clean)
		return err
	})
	return replicas, metadata, err
}

// CheckSplit returns a [dispatcher.StopError] if the table's replica cannot have several spans. The key is given by its columns
// and their types at the source. A file that cannot be read is no error, because writers repeat the check.
func (s *Sink) CheckSplit(ctx context.Context, uri string, table dispatcher.TableName, columns, types []string) (problem error) {
	_ = s.withExisting(uri, func(fence sqltoken.Config) error {
		problem = dialect().CheckSplit(ctx, fence.DB, table, columns, types)
		return nil
	})
	return problem
}

// withExisting is WithFence, but does nothing if the file is missing.
func (s *Sink) withExisting(uri string, use func(sqltoken.Config) error) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	if _, err := os.Stat(loc.path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return translateError(loc.path, s.WithFence(uri, use))
}
