//go:build full

package main

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/weir-project/weir/jepsen/database"
)

func TestGORMReadsTheSameTimeAsWithoutWeir(t *testing.T) {
	type job struct {
		ID  int
		Due time.Time `gorm:"type:timestamp"`
	}
	for _, zone := range []string{"", "&TimeZone=Asia/Tokyo", "&timezone=America/Lima"} {
		url := database.New(t, database.PostgreSQL).URL() + zone
		plain, err := gorm.Open(postgres.Open(url))
		require.NoError(t, err)
		wrapped, err := openGORM(url)
		require.NoError(t, err)
		require.NoError(t, plain.AutoMigrate(&job{}))
		require.NoError(t, plain.Exec("INSERT INTO jobs VALUES (1, '2027-01-05 12:00')").Error)
		var read []string
		for _, orm := range []*gorm.DB{plain, wrapped} {
			var j job
			require.NoError(t, orm.First(&j).Error)
			read = append(read, j.Due.String())
			db, err := orm.DB()
			require.NoError(t, err)
			require.NoError(t, db.Close())
		}
		require.Equal(t, read[0], read[1], zone)
	}
}
