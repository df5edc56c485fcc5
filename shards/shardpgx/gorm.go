package shardpgx

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/stdlib"
)

// OpenForGORM is [Open] for an application that has used GORM's postgres.Open(url):
//
//	db, err := shardpgx.OpenForGORM(url)
//	orm, err := gorm.Open(postgres.New(postgres.Config{Conn: db}))
//
// If the URL sets TimeZone, GORM reads columns of the type timestamp in that zone, but only on connections that it has opened itself.
// These connections do the same, whereas those of Open read such a column as UTC.
func OpenForGORM(url string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	for _, key := range []string{"TimeZone", "timezone"} {
		if !strings.Contains(url, key+"=") { // GORM ignores a zone from the environment
			continue
		}
		zone, err := time.LoadLocation(config.RuntimeParams[key])
		if err != nil {
			return nil, fmt.Errorf("the database's URL has an unknown %s; correct it, or import time/tzdata: %w", key, err)
		}
		return open(url, stdlib.OptionAfterConnect(func(_ context.Context, conn *pgx.Conn) error {
			conn.TypeMap().RegisterType(&pgtype.Type{Name: "timestamp", OID: pgtype.TimestampOID, Codec: &pgtype.TimestampCodec{ScanLocation: zone}})
			return nil
		}))
	}
	return open(url)
}
