package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Fence rows say how far Weir has written a table, but not whether the table under that name is still the one that it has written.
// Someone can drop it and create it again, truncate it, restore it from a dump, or drop a column and add it again. A marker on the table
// would not show that, because a dump includes the marker. A replica's identity therefore consists of traits that the database assigns
// and that no dump preserves, such as the oid and the file of a PostgreSQL table.
//
//   - The first write records the traits in the replica's registration, in the same transaction as its rows.
//   - A barrier reads the traits before it alters the table, and records the new ones afterwards (identitychange.go).
//   - If a recorded trait is gone at any other time, someone else has changed the table. That may have been harmless, like VACUUM FULL, so it
//     only puts the replica in doubt. New traits, such as those of a column that the user has added, do not count.
//   - A doubt lasts until the table is copied again, or until a reconciliation has had all its rows verified, and accepts the new traits.
//
// A doubt is a number that changes with each further change by someone else, and with none by Weir. A verification that began with one
// number thus says nothing about a later change.

// Traits is what a database's catalog shows of a table's identity.
type Traits struct {
	// Storage changes when the table is truncated, rewritten or replaced. It is empty if the catalog does not show a truncation.
	Storage []string
	// Definition changes when a column or the table is replaced. It is empty if there is no such table.
	Definition []string
	// Rows changes when someone else changes the rows that Weir has written last. Only SQLite has it, in place of Storage.
	Rows []string
	// Server is the state of the server when the traits were read (identityserver.go).
	Server ServerState
}

// hashes returns the traits in the form in which they are stored.
func (t *Traits) hashes() string {
	return strings.Join(convert(slices.Concat(t.Storage, t.Definition, t.Rows), func(trait string) string { return digest(trait)[:8] }), " ")
}

// lacksAny reports whether one of the stored traits is gone.
func (t *Traits) lacksAny(stored string) bool {
	return countMissing(strings.Fields(stored), strings.Fields(t.hashes())) > 0
}

func countMissing(before, after []string) (missing int) {
	sorted := slices.Sorted(slices.Values(after))
	for _, trait := range before {
		if _, found := slices.BinarySearch(sorted, trait); !found {
			missing++
		}
	}
	return missing
}

// identity is that part of a registration. It is zero for a replica that an agent of release 0.4.0 or earlier has altered last.
type identity struct {
	// Traits are the replica's. Staging are those of its staging table, during a staged copy.
	Traits  string `json:"traits"`
	Staging string `json:"staging,omitempty"`
	// Doubt is not zero if someone else had changed the table before it got these traits.
	Doubt uint64 `json:"doubt,omitempty,string"`
	// Merged is set if the last copy has kept rows that the source may lack.
	Merged bool `json:"merged,omitempty"`
	// Inherited is set if the last copy is older than the identity, so that Merged is not known.
	Inherited bool `json:"inherited,omitempty"`
	// Server is recorded only at MySQL and MariaDB.
	Server serverRecord `json:"server,omitzero"`
	// AlteredAt, RewrittenAt and ConfirmedAt are as in [catalog.Replica].
	AlteredAt   uint64 `json:"altered_at,omitempty,string"`
	RewrittenAt uint64 `json:"rewritten_at,omitempty,string"`
	ConfirmedAt uint64 `json:"confirmed_at,omitempty,string"`
}

func (id identity) isRecorded() bool { return id.Traits != "" }

// observe returns the identity of a table that has been found with the traits, which Weir has not changed since it recorded id.
func (id identity) observe(now *Traits) identity {
	if !id.isRecorded() {
		id.Server = id.Server.renewed(now.Server)
	}
	if now.lacksAny(id.Traits) {
		id = id.doubted(now)
	}
	id.Traits = now.hashes()
	return id
}

func (id identity) doubted(cause *Traits) identity {
	id.Doubt = catalog.Hash(id.Doubt, id.Traits, cause.hashes(), cause.Server.Start)
	id.Server.Start, id.Server.ChangedAt = cause.Server.Start, cause.Server.LSN
	return id
}

// stagingDoubt is not zero if someone else has changed the staging table.
func (id identity) stagingDoubt(now *Traits) uint64 {
	if !now.lacksAny(id.Staging) {
		return 0
	}
	return catalog.Hash(id.Staging, now.hashes())
}

func (d *Database) traits(ctx context.Context, tx sqltoken.Tx, table string) (*Traits, error) {
	traits, err := d.Tables.Traits(ctx, tx, table)
	if err != nil {
		return nil, fmt.Errorf("identify table %s: %w", table, err)
	}
	return &traits, nil
}

func (d *Database) reserveTraits(ctx context.Context, tx sqltoken.Tx) error {
	if d.ReserveTraits == nil {
		return nil
	}
	return d.ReserveTraits(ctx, tx)
}

// recordFirstWrite stores the key, the record and the identity of a replica that had no key.
func (d *Database) recordFirstWrite(ctx context.Context, tx sqltoken.Tx, table string, key []KeyColumn, definition *record) error {
	traits, err := d.traits(ctx, tx, table)
	if err != nil {
		return err
	}
	// Another span may have been first, and the table may have been replaced since. Reading the registration last shows that.
	have, err := d.registered(ctx, tx, table)
	if err != nil {
		return err
	}
	if err := d.reserveTraits(ctx, tx); err != nil {
		return err
	}
	have.key, have.record, have.identity = key, cmp.Or(have.record, definition), have.identity.observe(traits)
	return d.storeRegistration(ctx, tx, table, have)
}

// recordWrite updates a replica's registration before rows with the given key are written. If observes is set, it also records a change
// of the traits. A reconciliation alone would miss a table that takes the replica's name only for a moment, and gets rows meanwhile.
func (d *Database) recordWrite(ctx context.Context, tx sqltoken.Tx, table string, key []KeyColumn, observes bool) error {
	have, err := d.registered(ctx, tx, table)
	if err != nil {
		return err
	}
	if len(have.key) == 0 {
		return d.recordFirstWrite(ctx, tx, table, key, nil)
	}
	next := have
	next.key = key
	if observes && have.identity.isRecorded() {
		traits, err := d.traits(ctx, tx, table)
		if err != nil {
			return err
		}
		next.identity = have.identity.observe(traits)
	}
	if slices.Equal(have.key, key) && next.identity == have.identity {
		return nil
	}
	return d.storeRegistration(ctx, tx, table, next)
}
