package postgres

import (
	"fmt"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/weir-project/weir/dispatcher"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func printChange(c dispatcher.Change) string {
	columns := c.Columns
	if c.Op == dispatcher.OpDelete {
		columns = c.PK
	}
	values := make([]string, len(columns))
	for i, col := range columns {
		values[i] = col.Value.Text
		if col.Value.Kind == dispatcher.KindNull {
			values[i] = "null"
		}
	}
	return fmt.Sprintf("%v %s", c.Op, strings.Join(values, ","))
}
