package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzTableChangesNeverPanic(f *testing.F) {
	f.Add(`{"format":1,"before":{"oid":1,"name":"t","columns":[{"number":1,"name":"a"}],"key":[1]},"after":{"oid":1,"name":"u","key":[2]}}`,
		`{"format":1,"after":{"oid":2,"name":"t","kind":"r","logged":true},"created":true,"fill":{"1":"x"}}`)
	f.Fuzz(func(t *testing.T, first, second string) {
		var m migration
		for _, content := range []string{first, second} {
			if c, _ := parseTableChange([]byte(content), "slot", &messageProof{}); c != nil {
				m.add(c)
			}
		}
		change := m.change(scope{})
		for _, name := range m.event(&change).Spec.Tables {
			require.NotEmpty(t, name.Name)
		}
	})
}
