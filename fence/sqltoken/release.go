package sqltoken

import (
	"context"
	"errors"
	"fmt"
)

// Release releases every range that a changefeed holds in the database and returns their number. It is for an administrator
// who knows that the changefeed is permanently gone. Other changefeeds may then claim the ranges, from their own start
// positions.
//
// Released rows keep their tokens, so writes by a surviving process of the old changefeed are rejected, as are claims with
// lower tokens. Only DB, Dialect and Begin of cfg are required.
func Release(ctx context.Context, cfg Config, cluster, changefeed string) (ranges int64, err error) {
	if cluster == "" || changefeed == "" {
		return 0, errors.New("sqltoken: name the cluster and the changefeed whose ranges are released")
	}
	cfg.Table, cfg.Range, cfg.Owner = "any", Range{}, Owner{Cluster: cluster, Changefeed: changefeed}
	g, err := New(cfg)
	if err != nil {
		return 0, err
	}
	always := func() error { return nil }
	err = g.transact(ctx, always, func(ctx context.Context, s store) error {
		result, err := s.tx.ExecContext(ctx, s.sql("UPDATE "+FenceTable+
			" SET released = 1, resume_ts = '0', resume_stage = 0 WHERE cluster = ? AND changefeed = ? AND released = 0"), cluster, changefeed)
		if err != nil {
			return err
		}
		ranges, err = result.RowsAffected()
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("release the ranges of changefeed %s of cluster %s: %w", changefeed, cluster, err)
	}
	return ranges, nil
}
