package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"regexp"
	"time"

	"github.com/weir-project/weir/api/client"
)

// A name is never used again after a departure. However old a list is, it can then drop no shard that is needed again.
const (
	signUp = `INSERT INTO tenants (name, zone) VALUES ($1, $2)
		ON CONFLICT (name) DO UPDATE SET departed = false WHERE NOT tenants.departed RETURNING name`
	depart = "UPDATE tenants SET departed = true WHERE name = $1 RETURNING name"
	// A tenant who has left keeps its shard until its last event is delivered and billed.
	listTenants = `SELECT coalesce(json_agg(name), '[]') FROM tenants WHERE NOT departed
		OR EXISTS (SELECT FROM events WHERE tenant = name AND NOT delivered)
		OR EXISTS (SELECT FROM events WHERE tenant = name AND delivered AND invoiced_at IS NULL)`
)

// validName keeps a name that Weir would reject out of the table, where it would make every later declaration fail.
var validName = regexp.MustCompile(`^[a-z0-9-]{1,63}$`)

// accounts changes the table of tenants, and tells Weir the result.
type accounts struct {
	db  *sql.DB
	api *client.Client
}

func (a *accounts) signUp(w http.ResponseWriter, r *http.Request) {
	zone, err := time.LoadLocation(r.FormValue("zone"))
	if err != nil || zone.String() == "Local" { // that would differ between workers
		http.Error(w, "name a time zone such as Asia/Kolkata", http.StatusBadRequest)
		return
	}
	a.change(w, r, signUp, zone.String())
}

func (a *accounts) depart(w http.ResponseWriter, r *http.Request) { a.change(w, r, depart) }

// change runs a statement for the tenant in the request's path. After an error, the client repeats the request.
func (a *accounts) change(w http.ResponseWriter, r *http.Request, statement string, args ...any) {
	name := r.PathValue("name")
	if !validName.MatchString(name) {
		http.Error(w, "use 1 to 63 lower-case letters, digits or hyphens", http.StatusBadRequest)
		return
	}
	err := a.db.QueryRowContext(r.Context(), statement, append([]any{name}, args...)...).Scan(&name)
	if errors.Is(err, sql.ErrNoRows) {
		http.Error(w, "the tenant is unknown or has left; one who returns needs a new name", http.StatusGone)
		return
	}
	if err == nil {
		err = a.declare(r.Context())
	}
	if err != nil {
		log.Printf("change a tenant: %v", err)
		http.Error(w, "try again", http.StatusServiceUnavailable)
	}
}

func (a *accounts) declare(ctx context.Context) error {
	_, err := a.api.SyncShards(ctx, group, a.list, client.DropUnlisted())
	return err
}

// keepDeclaring drops the shards of tenants who have finished, and completes a sign-up in which an earlier process has ended.
func (a *accounts) keepDeclaring(ctx context.Context) {
	for ctx.Err() == nil {
		if err := a.declare(ctx); err != nil {
			log.Printf("declare the tenants: %v", err)
		}
		time.Sleep(10 * time.Minute)
	}
}

func (a *accounts) list(ctx context.Context) (names []string, err error) {
	var array []byte
	if err := a.db.QueryRowContext(ctx, listTenants).Scan(&array); err != nil {
		return nil, err
	}
	err = json.Unmarshal(array, &names)
	return names, err
}
