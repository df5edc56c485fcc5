package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardsql"
)

// saveEvery is the age of the oldest view that a crash can lose, while the database keeps up.
const saveEvery = time.Second

// views responds to /PAGE with the page's count, after adding a view if the request is a POST.
type views struct {
	db    *sql.DB
	pages *service.Keyed[*page]
}

// page has a count that is ahead of the stored one until it is saved.
type page struct{ count, stored int }

func pageName(r *http.Request) string { return r.URL.EscapedPath() }

func newViews(db *sql.DB) *views {
	v := &views{db: db}
	v.pages = &service.Keyed[*page]{Load: v.load, Evict: v.save}
	return v
}

func (v *views) config(worker shards.Config) service.Config[struct{}] {
	return service.Config[struct{}]{Worker: worker, Background: v.saveRegularly}
}

func (v *views) load(ctx context.Context, s *shards.Shard, name string) (*page, error) {
	var count int
	err := shardsql.Do(ctx, v.db, s, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT coalesce((SELECT count FROM views WHERE page = $1), 0)", name).Scan(&count)
	})
	return &page{count: count, stored: count}, err
}

// save stores the total and not the increment, because it is repeated after a commit whose outcome is unknown. Such a commit can also
// arrive after its repetition, so it must not lower the count.
func (v *views) save(ctx context.Context, s *shards.Shard, name string, p *page) error {
	if p.count == p.stored {
		return nil
	}
	err := shardsql.Do(ctx, v.db, s, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO views VALUES ($1, $2) ON CONFLICT (page) DO UPDATE SET count = greatest(views.count, $2)", name, p.count)
		return err
	})
	if err == nil {
		p.stored = p.count
	}
	return err
}

// saveRegularly returns no error of the database, because that would stop the shard, which can go on serving from memory. Save reports the
// failure, and keeps the page for the next round.
func (v *views) saveRegularly(ctx context.Context, _ *service.Owned[struct{}]) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(saveEvery):
		}
		for _, name := range v.pages.Unsaved(ctx) {
			if v.pages.Save(ctx, name, v.save) != nil {
				break
			}
		}
	}
}

func (v *views) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var count int
	err := v.pages.Do(r.Context(), pageName(r), func(_ context.Context, p *page) error {
		if r.Method == http.MethodPost {
			p.count++
		}
		count = p.count
		return nil
	})
	if err != nil { // the function above cannot fail. If it has run, but its page could not be saved in time, Weir corrects the header.
		w.Header().Set(service.OutcomeHeader, "not-executed")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, count) // it fails only if the caller has gone
}
