package mysql

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func TestKeysOfManyColumns(t *testing.T) {
	require.Equal(t, []string{"varchar(768)"}, keyTypes([]string{"text"}))
	require.Equal(t, []string{"varchar(380)", "bigint", "varbinary(1520)"}, keyTypes([]string{"text", "bigint", "bytea"}))
	require.Equal(t, []string{"decimal(65,30)", "datetime(6)"}, keyTypes([]string{"numeric", "timestamp with time zone"}))
}

func TestTableNames(t *testing.T) {
	for name, want := range map[dispatcher.TableName]string{
		{Name: "orders"}: "orders", {Schema: "public", Name: "Orders"}: "Orders", {Schema: "sales", Name: "orders"}: "sales.orders",
		{Name: "a`b"}: "a`b",
	} {
		known, err := sinkTable(name)
		require.NoError(t, err)
		require.Equal(t, want, known)
	}
	for name, why := range map[dispatcher.TableName]string{
		{Name: ""}: "has no name", {Name: "Weir_x"}: "are reserved", {Name: "a "}: "a trailing space",
		{Name: "a\x00b"}: "zero byte", {Schema: "s", Name: strings.Repeat("ü", 63)}: "longer than the 64 characters",
	} {
		_, err := sinkTable(name)
		require.Equal(t, "SINK_TABLE_NAME", sinktest.Stop(t, err).Reason)
		require.ErrorContains(t, err, why)
	}
}
