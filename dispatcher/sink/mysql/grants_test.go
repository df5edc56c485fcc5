package mysql

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhichGrantsShowTheTriggersOfATable(t *testing.T) {
	for grants, want := range map[string]bool{
		"GRANT ALL PRIVILEGES ON *.* TO u":                                       true,
		"GRANT SELECT, TRIGGER ON 'my_app'.* TO u":                               true,
		`GRANT TRIGGER ON 'my\_app'.* TO u`:                                      true,
		"GRANT TRIGGER ON 'my%'.* TO u":                                          true,
		"GRANT SELECT ('a', 'b'), TRIGGER ON 'my_app'.'t' TO u":                  true,
		"GRANT SELECT ON 'my_app'.* TO u\nGRANT TRIGGER ON 'my_app'.* TO a_role": true,
		"GRANT USAGE ON *.* TO u\nGRANT SELECT ON 'my_app'.* TO u":               false,
		"GRANT TRIGGER ON 'my_app'.'other' TO u":                                 false,
		"GRANT TRIGGER ON 'other'.'t' TO u\nGRANT TRIGGER ON 'my'.* TO u":        false,
		"GRANT TRIGGER ON *.* TO u\nREVOKE TRIGGER ON 'my_app'.* FROM u":         false,
		"GRANT TRIGGER ON 'my%'.* TO u\nGRANT SELECT ON 'my_app'.* TO u":         false,
		"GRANT ALL PRIVILEGES ON PROCEDURE 'my_app'.'t' TO u":                    false,
		"GRANT 'TRIGGER' TO u":                                                   false,
	} {
		lines := strings.Split(strings.ReplaceAll(grants, "'", "`"), "\n")
		require.Equal(t, want, parseTriggerGrants(lines, "my_app").covers("t"), grants)
	}
}
