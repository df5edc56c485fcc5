package address_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/internal/base/address"
)

func TestNormalize(t *testing.T) {
	for uri, want := range map[string]string{
		"postgresql://u@h:1/d?exclude=a+*&sslmode=require":  "postgres://u@h:1/d?exclude=a+*&sslmode=require",
		"postgresql:///d?host=/run/postgresql":              "postgres://%2Frun%2Fpostgresql/d",
		"postgresql://?host=a,::1&port=7&user=u@x&dbname=d": "postgres://u%40x@a:7,[::1]:7/d",
		"postgres://u@a:1,[::1]/d?port=5,6&ddl=false":       "postgres://u@a:5,[::1]:6/d?ddl=false",
		"postgres://u@a:1/d?host=b&dbname=e%20f":            "postgres://u@b:1/e%20f",
		"postgres://u@a/d?port=1,2":                         "postgres://u@/d",
		"postgres://u@a/d?host=b%2Fe%3Fsslkey%3Dx":          "postgres://u@b%2Fe%3Fsslkey%3Dx/d",
		"kafka://h/t?host=b":                                "kafka://h/t?host=b",
	} {
		assert.Equal(t, want, address.Normalize(uri))
		assert.Equal(t, want, address.Normalize(want), "a second call changes nothing")
	}
}
