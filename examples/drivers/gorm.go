package main

import (
	"context"
	"database/sql"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

type order struct {
	ID   int64
	Item string
}

// openGORM replaces gorm.Open(postgres.Open(url)).
func openGORM(url string) (*gorm.DB, error) {
	db, err := shardpgx.OpenForGORM(url)
	if err != nil {
		return nil, err
	}
	return gorm.Open(postgres.New(postgres.Config{Conn: db}))
}

func fenceGORM(orm *gorm.DB) (*shardsql.Pool[*gorm.DB], error) {
	begin := func(ctx context.Context) (*gorm.DB, error) {
		tx := orm.WithContext(ctx).Begin()
		return tx, tx.Error
	}
	unwrap := func(tx *gorm.DB) *sql.Tx {
		if prepared, ok := tx.Statement.ConnPool.(*gorm.PreparedStmtTX); ok { // with the setting PrepareStmt
			return prepared.Tx.(*sql.Tx)
		}
		return tx.Statement.ConnPool.(*sql.Tx)
	}
	db, err := orm.DB()
	return shardsql.Adapt(db, begin, unwrap), err
}

func gormArchiver(pool *shardsql.Pool[*gorm.DB]) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		return pool.Poll(ctx, s, func(ctx context.Context, tx *gorm.DB) (int, error) {
			tx = tx.WithContext(ctx)
			var orders []order
			if err := tx.Where("shard = ?", s.Name()).Order("id").Limit(100).Find(&orders).Error; err != nil || len(orders) == 0 {
				return 0, err
			}
			if err := tx.Table("archive").Create(&orders).Error; err != nil {
				return 0, err
			}
			return len(orders), tx.Delete(&orders).Error
		})
	}
}
