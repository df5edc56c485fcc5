// Package database starts PostgreSQL, MariaDB and MySQL servers for tests, using the operating system's packages and
// conda-forge's.
//
// Each server has its own port on 127.0.0.1 and a temporary directory. It is stopped and removed when the starting process
// exits or is killed. Other servers on the machine are not touched.
//
// By default there is no fsync and no binary log. Transactions, locks and isolation levels behave normally, but recovery may
// not, so a test that crashes a server sets [Options.Crashable].
//
// Tests call [New] for an empty database on a shared server. Programs call [Start]. The package does not depend on the
// product, so any test of the full tier may import it.
//
// This package is part of Weir's test harness and is not meant for users.
package database
