package database

import (
	"errors"
	"flag"
)

// errShort is returned in place of a server or program while the tests run with -short. [SkipOrFail] turns it into a skip,
// so a test that needs a database leaves the quick tier without having to say so.
var errShort = errors.New("needs a database server; `make test-full` runs it")

// short reports whether this process is a test that runs with -short. testing.Short would panic in other programs, and in
// a TestMain that has not parsed its flags.
func short() bool {
	f := flag.Lookup("test.short")
	return f != nil && f.Value.String() == "true"
}
