package tablepattern

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/fsm"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		pattern, schema, name string
		want                  bool
	}{
		{"orders", "public", "orders", true},
		{"orders", "shop", "orders", false},
		{"orders", "public", "orders_old", false},
		{"*", "public", "a/b", true},
		{"*", "shop", "orders", false},
		{"shop.*", "shop", "orders", true},
		{"shop.*", "public", "orders", false},
		{"*.tmp_*", "shop", "tmp_1", true},
		{"a*b*a", "public", "aba", true},
		{"ab*ba", "public", "aba", false},
		{"v1.2", "public", "v1.2", true},
	} {
		assert.Equal(t, c.want, Match(c.pattern, fsm.TableRef{Schema: c.schema, Name: c.name}), "%+v", c)
	}
}

func TestOverlap(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"public.*", "*.*"}: true, {"public.*", "t_*"}: true, {"*.a*", "s.*z"}: true, {"s.t", "s.*"}: true, {"s.t", "s.t"}: true,
		{"public.*", "audit.*"}: false, {"s.a*", "s.b*"}: false, {"s.*a", "s.*b"}: false, {"s.t", "s.u*"}: false, {"*", "s.*"}: false,
	} {
		if Overlap(pair[0], pair[1]) != want || Overlap(pair[1], pair[0]) != want {
			t.Errorf("Overlap(%q) should be %t in both orders", pair, want)
		}
	}
}
